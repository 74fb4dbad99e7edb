// Command clients checks a Kubernetes API with the libraries that controllers and GitOps tools are built on.
//
// Usage: clients informer|flux|openapi|encodings NAMESPACE, or clients health FILE, with KUBECONFIG set. It prints "ok",
// or fails with the reason.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

const patience = 2 * time.Minute

func main() {
	checks := map[string]func(context.Context, *rest.Config, string){
		"informer": informer, "flux": flux, "openapi": openapi, "encodings": encodings, "health": health,
	}
	if len(os.Args) != 3 || checks[os.Args[1]] == nil {
		log.Fatal("usage: clients informer|flux|openapi|encodings NAMESPACE, or clients health FILE")
	}
	config := must(clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG")))
	config.QPS = -1
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	checks[os.Args[1]](ctx, config, os.Args[2])
	fmt.Println("ok")
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func expect(what string, got, want any) {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		log.Panicf("%s: got %v, want %v", what, got, want)
	}
}

func waitFor(ctx context.Context, what string, holds func() bool) {
	poll := func(context.Context) (bool, error) { return holds(), nil }
	if err := wait.PollUntilContextCancel(ctx, 20*time.Millisecond, true, poll); err != nil {
		log.Panicf("waiting for %s: %v", what, err)
	}
}
