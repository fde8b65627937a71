package kubernetes

import (
	"fmt"
	"strings"
	"testing"
)

func TestSelectorsForSinglePods(t *testing.T) {
	const workloads = `
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {replicas: %d, serviceName: db,
  selector: {matchLabels: {app: db}}, template: {metadata: {labels: {app: db, v: a}},
  spec: {containers: [{name: db, image: db, ports: [{name: sql, containerPort: 5432}]}]}}}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: work}, spec: {completionMode: Indexed, completions: 2,
  template: {spec: {restartPolicy: Never, containers: [{name: work, image: work}]}}}}
`
	object := func(version, kind, name, spec string) string {
		return fmt.Sprintf("---\n{apiVersion: %s, kind: %s, metadata: {name: %s}, spec: {%s}}\n", version, kind, name,
			spec)
	}
	service := func(labels, port string) string {
		return object("v1", "Service", "one", "type: NodePort, selector: {"+labels+"}, ports: [{port: 81, "+port+"}]")
	}
	policy := func(name, to, from string) string {
		return object("networking.k8s.io/v1", "NetworkPolicy", name,
			"podSelector: {matchLabels: {"+to+"}}, ingress: [{from: [{podSelector: {"+from+"}}]}]")
	}
	budget := func(name, labels string) string {
		return object("policy/v1", "PodDisruptionBudget", name,
			"maxUnavailable: 3, selector: {matchLabels: {"+labels+"}}")
	}

	autoscaler := object("autoscaling/v2", "HorizontalPodAutoscaler", "db",
		"maxReplicas: 2, scaleTargetRef: {kind: StatefulSet, name: db}")

	const fixed = "scaling { min = 1 max = 1 enabled = false }"
	const first, job = podNameLabel + ": db-0", "job-name: work"
	const notFirst = "matchExpressions: [{key: apps.kubernetes.io/pod-index, operator: NotIn, values: ['0']}]"
	admitted := func(index int) string { return fmt.Sprintf(`allow_from = ["db-%d-%08x"`, index, checksum("db")) }

	for _, tt := range []struct {
		replicas      int
		objects, want string
	}{
		{1, service(first, ""), "selector { index = 0 }"},
		{3, service("apps.kubernetes.io/pod-index: '7'", ""), "selector { index = 7 }"},
		{1, service("batch.kubernetes.io/job-completion-index: '1'", ""), "selector { index = 1 }"},
		{1, service(podNameLabel+": db-00", ""), "selects no workload"},
		{1, service(first+", apps.kubernetes.io/pod-index: '1'", ""), "selects no workload"},
		{1, service("app: db, v: a", "targetPort: sql"), `selector { labels = { v = "a" } port = "sql" }`},
		{1, service("app: db", "name: a, protocol: UDP"), `srv_names = "_a._udp"`},
		{2, service(first, "protocol: UDP"), "cannot be limited to one pod"},
		{1, service(first, "protocol: UDP"), fixed},
		{1, service(first, "protocol: UDP") + autoscaler, "must not have a second pod"},

		{1, policy("a", job, "matchLabels: {"+first+"}"), admitted(0) + "]"},
		{2, policy("a", job, notFirst), admitted(1) + `, "work-pods"]`},
		{2, service(first, "") + policy("a", job, "matchLabels: {app: db}"), `allow_from = ["db-pods"]`},
		{1, policy("a", first, ""), "also selects the pods that scaling adds"},
		{2, policy("a", first, ""), "they all share one policy"},
		{1, policy("a", first, "") + policy("b", "app: db", notFirst), "they all share one policy"},
		{5, budget("a", first) + budget("b", "app: db"), "a drain moves one allocation"},
	} {
		text := fmt.Sprintf(workloads, tt.replicas) + tt.objects
		got := output(Convert(Input{Files: []Source{{"app.yaml", []byte(text)}}}))

		if !strings.Contains(strings.Join(strings.Fields(got), " "), tt.want) || strings.Contains(got, "migrate {") {
			t.Errorf("%+v:\n%s", tt, got)
		}
	}
}
