package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/fluxcd/cli-utils/pkg/kstatus/polling"
	"github.com/fluxcd/pkg/ssa"
	"github.com/fluxcd/pkg/ssa/normalize"
	"github.com/fluxcd/pkg/ssa/utils"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const manifests = `
---
{apiVersion: v1, kind: Namespace, metadata: {name: %[1]s}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: %[1]s}, data: {%[2]s}}
---
{apiVersion: v1, kind: Secret, metadata: {name: token, namespace: %[1]s}, stringData: {token: example}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: train, namespace: %[1]s}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - {name: main, image: busybox, command: [echo, %[3]s], resources: {limits: {cpu: 0.5}}}
`

// flux reconciles manifests as Flux's kustomize-controller does: it applies, waits, corrects drift and prunes.
func flux(ctx context.Context, config *rest.Config, namespace string) {
	cluster := must(client.New(config, client.Options{}))
	poller := polling.NewStatusPoller(cluster, cluster.RESTMapper(), polling.Options{})
	manager := ssa.NewResourceManager(cluster, poller, ssa.Owner{Field: "kustomize-controller", Group: "kustomize.toolkit.fluxcd.io"})
	options := ssa.DefaultApplyOptions()
	options.Force, options.WaitInterval = true, patience/1000
	options.Cleanup.FieldManagers = []ssa.FieldManager{{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationUpdate}}

	var objects []*unstructured.Unstructured
	reconcile := func(data, word, want string) {
		objects = must(utils.ReadObjects(strings.NewReader(fmt.Sprintf(manifests, namespace, data, word))))
		check(normalize.UnstructuredList(objects))
		var actions []string
		for _, entry := range must(manager.ApplyAllStaged(ctx, objects, options)).Entries {
			actions = append(actions, entry.ObjMetadata.GroupKind.Kind+" "+entry.Action.String())
		}
		expect("actions", strings.Join(actions, ", "), want)
	}
	reconcile("a: one, b: two", "first", "Namespace created, ConfigMap created, Secret created, Job created")
	check(manager.Wait(objects, ssa.WaitOptions{Interval: options.WaitInterval, Timeout: patience}))
	reconcile("a: one, b: two", "first", "Namespace unchanged, ConfigMap unchanged, Secret unchanged, Job unchanged")

	settings := objects[1].DeepCopy()
	drift := client.RawPatch(types.MergePatchType, []byte(`{"data": {"a": "edited", "c": "added"}}`))
	check(cluster.Patch(ctx, settings, drift, client.FieldOwner("kubectl-edit")))
	// The Job's template is immutable, so Flux deletes and recreates it.
	reconcile("a: one", "second", "Namespace unchanged, ConfigMap configured, Secret unchanged, Job created")
	check(cluster.Get(ctx, client.ObjectKeyFromObject(settings), settings))
	expect("data", settings.Object["data"], map[string]string{"a": "one"})

	must(manager.DeleteAll(ctx, objects, ssa.DefaultDeleteOptions()))
	check(manager.WaitForTermination(objects, ssa.WaitOptions{Interval: options.WaitInterval, Timeout: patience}))
}
