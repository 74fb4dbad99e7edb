package main

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/connrotation"
	"k8s.io/utils/ptr"
)

// informer acts as the controller of two Jobs. Its connection is cut while they change, and it must then receive each
// change once and in order, without reading all Jobs again.
func informer(ctx context.Context, config *rest.Config, namespace string) {
	jobs := must(kubernetes.NewForConfig(config)).BatchV1().Jobs(namespace)
	first := must(jobs.Create(ctx, externalJob("first"), metav1.CreateOptions{}))

	line := newLine(config)
	factory := informers.NewSharedInformerFactoryWithOptions(line.client, 0, informers.WithNamespace(namespace))
	watched, events := factory.Batch().V1().Jobs(), make(chan string, 100)
	name := func(job any) string { return job.(*batchv1.Job).Name }
	must(watched.Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(job any) { events <- "add " + name(job) },
		UpdateFunc: func(_, job any) { events <- "update " + name(job) },
		DeleteFunc: func(job any) { events <- "delete " + name(job) },
	}))
	factory.Start(ctx.Done())
	next := func(want string) {
		waitFor(ctx, want, func() bool { return len(events) > 0 })
		expect("event", <-events, want)
	}
	next("add first")
	first.Status = batchv1.JobStatus{Active: 1, StartTime: ptr.To(metav1.Now())}
	first = must(jobs.UpdateStatus(ctx, first, metav1.UpdateOptions{}))
	next("update first")

	reads := line.fullReads.Load()
	line.cut()
	must(jobs.Create(ctx, externalJob("second"), metav1.CreateOptions{}))
	first.Status.Active, first.Status.Succeeded, first.Status.CompletionTime = 0, 1, ptr.To(metav1.Now())
	for _, kind := range []batchv1.JobConditionType{batchv1.JobSuccessCriteriaMet, batchv1.JobComplete} {
		first.Status.Conditions = append(first.Status.Conditions, batchv1.JobCondition{Type: kind, Status: corev1.ConditionTrue})
	}
	must(jobs.UpdateStatus(ctx, first, metav1.UpdateOptions{}))
	check(jobs.Delete(ctx, "second", metav1.DeleteOptions{PropagationPolicy: ptr.To(metav1.DeletePropagationBackground)}))
	line.restore()

	next("add second")
	next("update first")
	next("delete second")
	expect("full reads", line.fullReads.Load(), reads)
	expect("successes", must(watched.Lister().Jobs(namespace).Get("first")).Status.Succeeded, 1)
}

func externalJob(name string) *batchv1.Job {
	pod := corev1.PodSpec{RestartPolicy: corev1.RestartPolicyNever, Containers: []corev1.Container{{Name: "main", Image: "busybox"}}}
	return &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       batchv1.JobSpec{ManagedBy: ptr.To("example.com/controller"), Template: corev1.PodTemplateSpec{Spec: pod}},
	}
}

// line is a client whose connections can be cut. New connections wait until it is restored.
type line struct {
	client    *kubernetes.Clientset
	dialer    *connrotation.Dialer
	open      sync.RWMutex
	next      http.RoundTripper
	fullReads atomic.Int32
}

func newLine(config *rest.Config) *line {
	l := &line{}
	l.dialer = connrotation.NewDialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		l.open.RLock()
		defer l.open.RUnlock()
		return (&net.Dialer{}).DialContext(ctx, network, address)
	})
	config = rest.CopyConfig(config)
	config.Dial = l.dialer.DialContext
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { l.next = next; return l })
	l.client = must(kubernetes.NewForConfig(config))
	return l
}

func (l *line) RoundTrip(request *http.Request) (*http.Response, error) {
	if query := request.URL.Query(); !query.Has("watch") || query.Has("sendInitialEvents") {
		l.fullReads.Add(1)
	}
	return l.next.RoundTrip(request)
}

func (l *line) cut()     { l.open.Lock(); l.dialer.CloseAll() }
func (l *line) restore() { l.open.Unlock() }
