package main

import (
	"context"
	"encoding/json"

	gnostic "github.com/google/gnostic-models/openapiv2"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/rest"
	"k8s.io/kube-openapi/pkg/util/proto"
	"k8s.io/kube-openapi/pkg/util/proto/validation"
)

// openapi reads both encodings of /openapi/v2, and validates Jobs with each as Helm does.
func openapi(ctx context.Context, config *rest.Config, _ string) {
	server := must(discovery.NewDiscoveryClientForConfig(config))
	text := must(server.RESTClient().Get().AbsPath("/openapi/v2").SetHeader("Accept", "application/json").DoRaw(ctx))
	parsed, decoded := must(gnostic.ParseDocument(text)), must(server.OpenAPISchema())
	expect("paths", len(decoded.Paths.Path), len(parsed.Paths.Path))
	for _, document := range []*gnostic.Document{parsed, decoded} {
		job := must(proto.NewOpenAPIData(document)).LookupModel("io.k8s.api.batch.v1.Job")
		for manifest, faults := range map[string]int{
			`{"spec": {"template": {"spec": {"containers": [{"name": "a", "resources": {"limits": {"cpu": 1}}}]}}}}`: 0,
			`{"spec": {"colour": "red", "parallelism": "many"}}`:                                                     3,
		} {
			var object any
			check(json.Unmarshal([]byte(manifest), &object))
			expect("faults of "+manifest, len(validation.ValidateModel(object, job, "Job")), faults)
		}
	}
}
