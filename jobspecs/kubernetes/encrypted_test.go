package kubernetes

import (
	"strings"
	"testing"
)

func TestWhollyEncryptedFile(t *testing.T) {
	encrypted := func(field string) string {
		text := "apiVersion: X\nkind: X\nmetadata:\n  name: X\n  namespace: X\n" + field + ":\n  a: X\nsops: {}\n"
		return strings.ReplaceAll(text, "X", "ENC[AES256_GCM,data:YQ==,iv:Yg==,tag:Yw==,type:str]")
	}
	const pod = `---
{apiVersion: v1, kind: Pod, metadata: {name: p},
  spec: {containers: [{name: c, image: "i:1", envFrom: [{secretRef: {name: db}}]}]}}`

	got := output(mustConvert(t, encrypted("stringData")+pod), nil)
	if !strings.Contains(got, "encrypted with SOPS") || !strings.Contains(got, "not in the input: the job waits") {
		t.Errorf("a Secret: %s", got)
	}

	if _, err := convertText(encrypted("spec") + pod); err == nil || !strings.Contains(err.Error(), "sops decrypt") {
		t.Errorf("another object: %v", err)
	}

	_, err := Variables(Input{Files: []Source{{"db.yaml", []byte(encrypted("data"))}}})
	if err == nil || !strings.Contains(err.Error(), "sops decrypt") {
		t.Errorf("import: %v", err)
	}
}

func TestCiphertextReachesNoJob(t *testing.T) {
	const value = `"ENC[AES256_GCM,data:YQ==]"`

	for _, input := range []docs{
		docs("").reader("a", "c").config("c", "k: "+value),
		docs("").app("a", "a").with("volumeMounts: []", "args: ["+value+"]"),
	} {
		text := []byte(input.with("kind:", "sops: {version: x}, kind:"))
		got := output(Convert(Input{Files: []Source{{"app.yaml", text}}, Skip: []string{"sops"}}))
		if strings.Contains(got, "ENC[") || !strings.Contains(got, "sops decrypt") {
			t.Errorf("%s", got)
		}
	}
}
