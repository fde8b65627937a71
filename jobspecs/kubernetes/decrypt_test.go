package kubernetes

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/jobspecs/sops"
)

func sopsSample(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../sops/testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func convertEncrypted(text, key string, skip ...string) (*Result, error) {
	const pod = `{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {
  containers: [{name: c, image: "i:1", envFrom: [{secretRef: {name: login}}, {configMapRef: {name: settings}}],
    env: [{name: M, valueFrom: {configMapKeyRef: {name: settings, key: mode}}}], args: ["$(M)", "$(mode)"],
    volumeMounts: [{name: v, mountPath: /v}]}],
  volumes: [{name: v, configMap: {name: settings}}]}}`

	files := []Source{{"pod.yaml", []byte(pod)}, {"secret.yaml", []byte(text)}}
	return Convert(Input{Files: files, Skip: skip, Keys: sops.ClusterKey(key), Parse: parseJob})
}

func TestDecryptedValuesBecomeVariables(t *testing.T) {
	want := []Variable{
		{"default", "secrets/login", map[string]string{"password": "sesame1"}, true},
		{"default", "configmaps/settings", map[string]string{"mode": "sesame-mode"}, true},
	}

	jobs := map[string]bool{}
	for _, name := range []string{"secret-one.yaml", "secret-whole.yaml"} {
		r, err := convertEncrypted(sopsSample(t, name), sopsSample(t, "keys.txt"))
		if got := output(r, err); err != nil || strings.Contains(got, "sesame") || strings.Contains(got, "ENC[") {
			t.Fatalf("%s: %s", name, got)
		}
		if diff := cmp.Diff(want, r.Variables); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		jobs[string(r.Jobs[0].HCL)] = true
	}
	if len(jobs) != 1 {
		t.Errorf("encrypting again changes the job: %v", jobs)
	}
}

func TestDecryptedConfigMapHasNoDigest(t *testing.T) {
	c := newConverter(Input{Keys: sops.ClusterKey(sopsSample(t, "keys.txt"))})
	objects := c.readFile(position{object: &object{}}, []byte(sopsSample(t, "secret-one.yaml")))
	if len(objects) != 2 || objects[1].digest() != "" {
		t.Errorf("readers of a job could test guesses against one of %v", objects)
	}
}

func TestEncryptedFilesThatAreRefused(t *testing.T) {
	key, secret := sopsSample(t, "keys.txt"), sopsSample(t, "secret-one.yaml")
	for name, tt := range map[string]struct{ text, key, want string }{
		"no key":           {secret, "", "no age key decrypts"},
		"deleted document": {secret[:strings.Index(secret, "\n---\n")], key, "does not match its MAC"},
		"deleted value":    {strings.NewReplacer("password:", "#", "mode:", "#").Replace(secret), key, "its MAC"},
		"deleted metadata": {secret[:strings.Index(secret, "\nsops:")], key, "metadata is missing"},
		"workload":         {sopsSample(t, "pod.yaml"), key, "would be visible in a job"},
	} {
		r, err := convertEncrypted(tt.text, tt.key)
		if got := output(r, err); err == nil || !strings.Contains(got, tt.want) || strings.Contains(got, "sesame") {
			t.Errorf("%s: want %q, got %s", name, tt.want, got)
		}
	}

	if _, err := convertEncrypted(secret, "", "Secret/login", "ConfigMap/settings"); err != nil {
		t.Errorf("skipped objects need a key: %v", err)
	}
}

func TestUserWithoutKeyOmitsEncryptedObjects(t *testing.T) {
	const namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"
	key, secret := sopsSample(t, "keys.txt"), sopsSample(t, "secret-one.yaml")
	for name, tt := range map[string]struct{ text, key, want string }{
		"no key":           {secret, "", "is not decrypted: no age key"},
		"wholly encrypted": {sopsSample(t, "secret-whole.yaml"), "", "is not decrypted: no age key"},
		"only PGP":         {strings.ReplaceAll(secret, " age:", " pgp:"), key, "is not decrypted"},
		"joined files":     {secret + "---\n" + namespace, key, "is not decrypted"},
		"deleted document": {secret[:strings.Index(secret, "\n---\n")], key, "cannot decrypt it"},
	} {
		env := map[string]string{"SOPS_AGE_KEY": tt.key, "XDG_CONFIG_HOME": t.TempDir()}
		keys := sops.UserKeys(func(name string) string { return env[name] })
		pod := `{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: c, image: "i:1"}]}}`

		r, err := Convert(Input{Files: []Source{{"p.yaml", []byte(pod)}, {"s.yaml", []byte(tt.text)}}, Keys: keys})
		if got := output(r, err); !strings.Contains(got, tt.want) || (err == nil && len(r.Variables) > 0) {
			t.Errorf("%s: want %q, got %s", name, tt.want, got)
		}
	}
}
