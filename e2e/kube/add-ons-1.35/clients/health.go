package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	"github.com/fluxcd/pkg/ssa/utils"
	lua "github.com/yuin/gopher-lua"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"
)

const pool = `module: autoscaler, cluster: never, location: {provider: aws, region: us-east-1}, priceClass: spot, max: 1,
  priceCap: "100", nodes: [{count: 1, cpu: "8", memory: 8Gi, gpu: {count: 1, model: `

const predictor = "predictor: {containers: [{name: main, image: python, ports: [{containerPort: 18431}], env: [{name: PORT, value: '18431'}], command: ["

// Each object, with the verdicts that Argo CD and Flux must come to.
var verdicts = []struct{ kind, name, spec, want string }{
	{"Cluster", "onprem-berlin", "", "Healthy Current"},
	{"Cluster", "never", "backend: kubernetes, location: {provider: aws, region: us-east-1}, priceClass: spot", "Progressing InProgress"},
	{"BurstPool", "priced", pool + "NVIDIA-A100-SXM4-80GB}}]", "Healthy Current"},
	{"BurstPool", "unpriced", pool + "NVIDIA-L4}}]", "Degraded InProgress"},
	{"PriceBook", "listed", `compute: [{provider: onprem, region: nowhere, gpuModel: NVIDIA-L4, onDemand: "1", source: test, asOf: "2026-12-01"}]`, "Healthy Current"},
	{"PriceBook", "unreadable", "feed: {folder: /nonexistent}", "Degraded InProgress"},
	{"Notifier", "chat", "format: Slack, secretName: chat, events: [JobFailed]", "Healthy Current"},
	{"InferenceService", "loading", predictor + `sleep, "600"]}]}`, "Progressing InProgress"},
	{"InferenceService", "serving", predictor + `sh, -c, "exec python3 -m http.server -b 127.0.0.1 $PORT"]}]}`, "Healthy Current"},
	{"Budget", "enough", `monthlyLimit: "5000"`, "Healthy Current"},
	{"Budget", "spent", `monthlyLimit: "0"`, "Suspended Current"},
	{"GameDay", "site", "faults: [{kind: drain, for: 5s, targets: {members: {}}}]", "Healthy Current"},
}

// health judges Muster's own kinds by the rules for Argo CD in a file, and by Flux's library.
func health(ctx context.Context, config *rest.Config, file string) {
	var rules struct{ Data map[string]string }
	check(yaml.Unmarshal(must(os.ReadFile(file)), &rules))
	config.WarningHandler = rest.NoWarnings{}
	cluster := client.NewNamespacedClient(must(client.New(config, client.Options{})), "default")
	for _, row := range verdicts {
		version := schema.GroupVersion{Group: "muster.sh", Version: "v1alpha1"}
		if row.kind == "InferenceService" {
			version = schema.GroupVersion{Group: "serving.kserve.io", Version: "v1beta1"}
		}
		text := fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: {name: %s}, spec: {%s}}", version, row.kind, row.name, row.spec)
		object := must(utils.ReadObject(strings.NewReader("---\n" + text)))
		if row.spec != "" {
			check(cluster.Create(ctx, object))
			if row.kind == "InferenceService" {
				expect("a new service", must(status.Compute(object)).Status, status.InProgressStatus)
			}
		}
		rule := rules.Data["resource.customizations.health."+version.Group+"_"+row.kind]
		last := ""
		waitFor(ctx, row.name+" to be "+row.want, func() bool {
			check(cluster.Get(ctx, client.ObjectKeyFromObject(object), object))
			got := runRule(rule, object) + " " + must(status.Compute(object)).Status.String()
			if got != last {
				log.Println(row.kind, row.name, got)
			}
			last = got
			return got == row.want
		})
	}
}

// runRule uses Argo CD's interpreter, with only the library that it opens by default.
func runRule(rule string, object *unstructured.Unstructured) string {
	state := lua.NewState(lua.Options{SkipOpenLibs: true})
	defer state.Close()
	lua.OpenBase(state)
	state.SetGlobal("obj", toLua(state, object.Object))
	check(state.DoString(rule))
	return state.GetField(state.Get(-1), "status").String()
}

func toLua(state *lua.LState, value any) lua.LValue {
	table := state.NewTable()
	switch value := value.(type) {
	case map[string]any:
		for key, item := range value {
			table.RawSetString(key, toLua(state, item))
		}
	case []any:
		for _, item := range value {
			table.Append(toLua(state, item))
		}
	case string:
		return lua.LString(value)
	case bool:
		return lua.LBool(value)
	case int64:
		return lua.LNumber(value)
	default:
		return lua.LNil
	}
	return table
}
