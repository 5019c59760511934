// Applies the manifests on standard input with Argo CD's sync library, and exits once the sync ends.
//
//	argo-sync KUBECONFIG NAMESPACE
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/argoproj/gitops-engine/pkg/sync"
	"github.com/argoproj/gitops-engine/pkg/sync/common"
	"github.com/argoproj/gitops-engine/pkg/utils/kube"
	"github.com/argoproj/gitops-engine/pkg/utils/tracing"
	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/clientcmd"
)

// All objects of the chart have a namespace.
type scope struct{}

func (scope) IsNamespaced(schema.GroupKind) (bool, error) { return true, nil }

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func liveObjects(client dynamic.Interface, targets []*unstructured.Unstructured) map[kube.ResourceKey]*unstructured.Unstructured {
	live := map[kube.ResourceKey]*unstructured.Unstructured{}
	for _, target := range targets {
		resource, _ := meta.UnsafeGuessKindToResource(target.GroupVersionKind())
		found, err := client.Resource(resource).Namespace(target.GetNamespace()).Get(context.Background(), target.GetName(), metav1.GetOptions{})
		if !errors.IsNotFound(err) {
			live[kube.GetResourceKey(target)] = must(found, err)
		}
	}
	return live
}

func main() {
	config, namespace := must(clientcmd.BuildConfigFromFlags("", os.Args[1])), os.Args[2]
	config.QPS, config.Burst = 200, 200
	client, manifests := must(dynamic.NewForConfig(config)), must(io.ReadAll(os.Stdin))
	kubectl := &kube.KubectlCmd{Log: logr.Discard(), Tracer: tracing.NopTracer{}}
	phase, message, began := common.OperationRunning, "", metav1.Now()
	var results []common.ResourceSyncResult
	for ; !phase.Completed(); time.Sleep(time.Second) {
		targets := must(kube.SplitYAML(manifests))
		state := sync.Reconcile(targets, liveObjects(client, targets), namespace, scope{})
		operation, cleanUp, err := sync.NewSyncContext("", state, config, config, kubectl, namespace, nil,
			sync.WithInitialState(phase, message, results, began), sync.WithLogr(logr.Discard()), sync.WithManifestValidation(false))
		must(operation, err).Sync()
		phase, message, results = operation.GetState()
		cleanUp()
		for _, result := range results {
			// The sync would still wait for the pods. An operator ends it.
			if result.HookPhase == common.OperationFailed {
				log.Fatalf("%s: %s", result.ResourceKey.Name, result.Message)
			}
		}
	}
	fmt.Println(phase, message)
	if !phase.Successful() {
		log.Fatal(results)
	}
}
