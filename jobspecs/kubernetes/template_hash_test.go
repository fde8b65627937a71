package kubernetes

import (
	"strings"
	"testing"
)

const hashedJob = `apiVersion: batch/v1
kind: Job
metadata: {name: seed}
spec:
  template:
    metadata: {annotations: {a: "1"}}
    spec:
      restartPolicy: Never
      serviceAccountName: seed
      volumes: [{name: v, secret: {secretName: s}}, {name: e}]
      containers:
        - name: main
          image: app:1
          tty: true
          args: [x, z]
          env: [{name: A, value: "010"}, {name: B}]
          ports: [{containerPort: 80}]
          resources: {limits: {cpu: 500m, memory: 1Gi}}
          livenessProbe: {httpGet: {port: 80}}
`

func hashOf(t *testing.T, text string) string {
	t.Helper()
	return convertedJobs(t, text)["seed"].TaskGroups[0].Pod.TemplateHash
}

// Stored jobs and job files have these values. Others would replace all pods and repeat all Jobs.
func TestHashesAreStable(t *testing.T) {
	pod := convertedJobs(t, hashedJob)["seed"].TaskGroups[0].Pod
	if got, want := pod.TemplateHash+" "+pod.Checksum, "4bbfba0d343495b3 865784599d7dbc4a"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTemplateHash(t *testing.T) {
	const spec, container = "Never\n      ", "app:1\n          "
	want := hashOf(t, hashedJob)

	for _, tt := range []struct {
		old, new string
		same     bool
	}{
		{"cpu: 500m, memory: 1Gi", `memory: "1024Mi", cpu: 0.5`, true},
		{"{limits", "{requests: {cpu: .5}, limits", true},
		{"tty: true", "tty: yes # comment", true},
		{"{name: B}", `{<<: {name: B}, value: ""}`, true},
		{"{name: e}", "{name: e, emptyDir: {}}", true},
		{"secretName: s", "secretName: s, defaultMode: 0644, optional: false", true},
		{"containerPort: 80", "containerPort: 80, protocol: TCP", true},
		{"{port: 80}", "{port: 80, path: /, scheme: HTTP}, periodSeconds: 10, timeoutSeconds: 0", true},
		{"{annotations", "{creationTimestamp: null, labels: {job-name: seed, controller-uid: x}, annotations", true},
		{"Never", spec + "serviceAccount: seed", true},
		{"Never", spec + "dnsPolicy: ClusterFirst", true},
		{"Never", spec + "terminationGracePeriodSeconds: 30", true},
		{"Never", spec + "securityContext: {sysctls: []}", true},
		{"app:1", container + "imagePullPolicy: IfNotPresent", true},
		{"app:1", container + "terminationMessagePolicy: File", true},
		{"{name: seed}", "{name: seed, labels: {a: b}}", true},

		{`a: "1"`, `a: "2"`, false},
		{`a: "1"`, `a: "1", b: ""`, false},
		{"{annotations", `{labels: {optional: "false"}, annotations`, false},
		{"[x, z]", "[z, x]", false},
		{"[x, z]", `[x, z, ""]`, false},
		{`"010"`, `"8"`, false},
		{"500m", "600m", false},
		{"Never", spec + "tolerations: [{operator: Exists}]", false},
		{"Never", spec + "securityContext: {runAsUser: 0}", false},
		{"Never", spec + "terminationGracePeriodSeconds: 0", false},
		{"app:1", container + "imagePullPolicy: Always", false},
		{"app:1", container + "securityContext: {allowPrivilegeEscalation: false}", false},
	} {
		if got := hashOf(t, edited(t, hashedJob, tt.old, tt.new)); (got == want) != tt.same {
			t.Errorf("%q: the hash is the same: %t, want %t", tt.new, got == want, tt.same)
		}
	}
}

func edited(t *testing.T, text, old, replacement string) string {
	t.Helper()
	if !strings.Contains(text, old) {
		t.Fatalf("the text lacks %q", old)
	}
	return strings.ReplaceAll(text, old, replacement)
}
