package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	applycmd "github.com/drover-io/drover/cmd/drover/internal/apply"
)

func sopsSample(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../jobspecs/sops/testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// saveAgeKey writes the key of the samples to the default key file.
func (h *storyCluster) saveAgeKey() {
	if err := os.MkdirAll(h.tmp+"/sops/age", 0o700); err != nil {
		h.t.Fatal(err)
	}
	h.file("sops/age/keys.txt", sopsSample(h.t, "keys.txt"))
}

// wantNothingRevealed checks what readers of a job can see.
func (h *storyCluster) wantNothingRevealed(id string) {
	h.t.Helper()
	for _, line := range []string{"job inspect " + id, "job history -p " + id, "events", "audit --json"} {
		h.pipe("", line, 0, "")
	}
	source, _, err := h.api.JobSubmission(h.t.Context(), id, 0, api.QueryOptions{})
	if text := fmt.Sprint(source); err != nil || strings.Contains(text, "sesame") || strings.Contains(text, "ENC[") {
		h.t.Errorf("got %v and the source %s", err, text)
	}
}

func TestEncryptedProject(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		apply := "apply -f $TMP/shop " + h.secretFor("--policy", "ci")
		h.shopFile("compose.yml", fmt.Sprintf("services:\n  web: {image: %s, environment: [A]}\n"+
			"  db: {image: %[1]s, command: serve $B}", kubeImage))
		h.shopFile(".env", sopsSample(t, "one.env"))
		h.pipe("", apply+" --dry-run", 1, "SOPS_AGE_KEY_FILE")

		// A run from Git uses only its own key.
		h.saveAgeKey()
		h.applyAsLeader(applycmd.GitRun{}, false, "sops updatekeys")
		h.pipe("", "convert $TMP/shop", 0, "A = var.a")
		h.pipe("", apply, 0, "")
		h.shopFile(".env", sopsSample(t, "one-again.env"))
		h.applyAsLeader(applycmd.GitRun{AgeIdentity: sopsSample(t, "keys.txt")}, true, "unchanged")
		h.wantJobs("default/shop:0")

		two := sopsSample(t, "two.env")
		h.shopFile(".env", two[strings.Index(two, "B="):])
		h.pipe("", apply, 1, "does not match its MAC")
		h.shopFile(".env", two)
		h.pipe("", apply+" --dry-run", 0, "passwords of web would be stored as a secret: A changed")
		if x := h.pipe("", apply, 0, ""); strings.Contains(x.all(), "of db") {
			t.Errorf("the other service changes:\n%s", x.all())
		}
		h.wantSecrets(1, "sesame2 sesame3")

		h.pipe("", "stack revert shop --to 0 --detach", 0, "")
		h.wantSecrets(2, "sesame1 sesame2")
		h.wantNothingRevealed("shop")

		h.pipe("", "deploy "+kubeImage+" --name app --env-file $TMP/shop/.env --detach", 0, "Stored 2 secrets")
	})
}

func TestCiphertextReplacesNoValue(t *testing.T) {
	for name, keys := range map[string]string{
		"env_file": "env_file: .env", "visible": "environment: [A]", "password": "environment: {DB_PASSWORD: $A}",
		"command": "command: serve $A",
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				h := newStoryCluster(t).ready()
				const apply = "apply -f $TMP/shop"
				h.shopFile("compose.yml", "services: {web: {image: "+kubeImage+", "+keys+"}}")
				h.shopFile(".env", sopsSample(t, "one.env"))
				h.pipe("", apply, 1, "services would get ciphertext")
				h.wantJobs("")

				h.saveAgeKey()
				h.pipe("", apply, 0, "")
				h.file("sops/age/keys.txt", "")
				h.pipe("", apply, 0, "unchanged")
				h.applyAsLeader(applycmd.GitRun{}, true, "unchanged")

				h.shopFile(".env", sopsSample(t, "two.env"))
				h.pipe("", apply, 1, "services would get ciphertext")
				h.wantJobs("default/shop:0")
			})
		})
	}
}

func TestMountedEnvFileChangesWithoutKey(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.shopFile("compose.yml", "services: {web: {image: "+kubeImage+", volumes: ['./.env:/a:ro', './b:/b:ro']}}")
		h.shopFile("b", sopsSample(t, "all.yaml"))
		for _, sample := range []string{"one.env", "two.env"} {
			h.shopFile(".env", sopsSample(t, sample))
			h.pipe("", "apply -f $TMP/shop", 0, "")
		}
		h.applyAsLeader(applycmd.GitRun{AgeIdentity: sopsSample(t, "keys.txt")}, true, "")
	})
}

func TestEncryptedManifests(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		apply := "apply -f $TMP/shop --stack shop " + h.secretFor("--policy", "developer")
		h.shopFile("web.yaml", kubeWorkload("Deployment", "web"))
		h.shopFile("secret.yaml", sopsSample(t, "secret-one.yaml"))
		h.pipe("", apply+" --dry-run", 0, "no age key decrypts")
		h.applyAsLeader(applycmd.GitRun{}, false, "no age key decrypts")
		h.wantJobs("")

		h.saveAgeKey()
		h.pipe("", "convert -f $TMP/shop", 0, "sops decrypt")
		h.pipe("", apply, 0, `"configmaps/settings" was created`)
		h.shopFile("secret.yaml", sopsSample(t, "secret-whole.yaml"))
		h.pipe("", apply, 0, `"secrets/login" is unchanged`)
		h.wantJobs("default/web:0")

		h.shopFile("secret.yaml", sopsSample(t, "secret-two.yaml"))
		h.pipe("", apply, 1, "differs from its Secret in password")
		pipeline := "apply -f $TMP/shop --stack shop " + h.secretFor("--policy", "deployer")
		h.pipe("", pipeline, 1, "may not compare")
		h.pipe("", pipeline+" --keep-secrets", 0, "is kept without")
		h.wantJobs("default/web:0")
		h.applyAsLeader(applycmd.GitRun{AgeIdentity: sopsSample(t, "keys.txt")}, true, "password changed")
		h.wantLogin(map[string]string{"password": "sesame2"})
		h.wantJobs("default/web:1")
		h.wantNothingRevealed("web")

		// A plain Secret may have been generated, so it replaces nothing.
		h.shopFile("secret.yaml", kubeSecret("password: other")+kubeConfigMap("a"))
		h.applyAsLeader(applycmd.GitRun{}, false, "differs from its Secret in password")
		h.wantLogin(map[string]string{"password": "sesame2"})
	})
}
