package kubernetes

import (
	"strings"
	"testing"
)

func TestNamespacesOfBindings(t *testing.T) {
	pod := func(namespace string) string {
		return `{apiVersion: v1, kind: Pod, metadata: {name: p, namespace: "` + namespace + `"},
  spec: {serviceAccountName: app, containers: [{name: c, image: "i:1"}]}}` + "\n---\n"
	}
	binding := func(namespace, subject string) string {
		return `{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: b, namespace: "` +
			namespace + `"}, roleRef: {kind: Role, name: r}, subjects: [{` + subject + "}]}\n---\n"
	}
	const account = "kind: ServiceAccount, name: app"
	const emptyRole = "{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: r}}"

	for text, want := range map[string]int{
		pod("") + binding("ops", account):                                          1,
		pod("") + binding("", account+", namespace: ops"):                          1,
		pod("") + binding("", `kind: User, name: "system:serviceaccount:ops:app"`): 1,
		pod("") + binding("", `kind: Group, name: "system:serviceaccounts:ops"`):   1,
		pod("ops") + binding("", account):                                          1,
		pod("") + pod("ops") + binding("ops", account):                             1,
		pod("shop") + binding("ops", account):                                      0,
		pod("shop") + binding("", account+", namespace: ops"):                      0,
		pod("") + binding("ops", account+"2"):                                      0,
		pod("") + binding("ops", account) + emptyRole:                              0,
	} {
		got := output(convertText(text))
		if strings.Count(got, "access to the Kubernetes API") != want || want == 0 && !strings.HasPrefix(got, "==") {
			t.Errorf("%s\nwant %d refusals, got %s", text, want, got)
		}
	}
}
