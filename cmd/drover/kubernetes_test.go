package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/jobspecs/kubernetes"
)

// kubeImage has a digest, so that no apply contacts a registry.
const kubeImage = "app@sha256:4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b"

// kubeSecret returns the Secret "login". In these tests, every secret value contains "sesame".
func kubeSecret(items string) string {
	return "---\napiVersion: v1\nkind: Secret\nmetadata: {name: login}\nstringData: {" + items + "}\n"
}

func kubeConfigMap(mode string) string {
	return "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\ndata: {mode: " + mode + "}\n"
}

// kubeWorkload returns a Deployment or Job that reads kubeSecret and kubeConfigMap.
func kubeWorkload(kind, name string) string {
	group, selector, restart := "apps", "selector: {matchLabels: {app: "+name+"}}", "Always"
	if kind == "Job" {
		group, selector, restart = "batch", "", "Never"
	}

	return fmt.Sprintf(`---
apiVersion: %s/v1
kind: %s
metadata: {name: %s}
spec:
  %s
  template:
    metadata: {labels: {app: %[3]s}}
    spec:
      restartPolicy: %[5]s
      containers:
        - name: main
          image: %s
          env:
            - {name: PASSWORD, valueFrom: {secretKeyRef: {name: login, key: password}}}
            - {name: MODE, valueFrom: {configMapKeyRef: {name: settings, key: mode}}}
`, group, kind, name, selector, restart, kubeImage)
}

func kubeShop(secret, mode string) string {
	return kubeSecret(secret) + kubeConfigMap(mode) + kubeWorkload("Deployment", "web") + kubeWorkload("Job", "migrate")
}

// pipe runs a command line with input, and checks its exit code and that its output contains want. No output may
// contain a secret value or a control sequence.
func (h *storyCluster) pipe(input, line string, code int, want string) cmdResult {
	h.t.Helper()
	args, _ := h.words(line)
	x := h.runIn(h.t.Context(), input, args...)

	leaks := strings.Contains(x.all(), "sesame") || strings.Contains(x.all(), "\x1b")
	if x.code != code || !strings.Contains(x.all(), want) || leaks {
		h.t.Errorf("%s: want exit code %d and %q, got %d:\n%s", line, code, want, x.code, x.all())
	}
	return x
}

// wantLogin checks the items of the variable for kubeSecret. nil means that it does not exist.
func (h *storyCluster) wantLogin(want map[string]string) {
	h.t.Helper()
	var got map[string]string
	v, _, err := h.api.Variable(h.t.Context(), "secrets/login", nil, api.QueryOptions{})
	if err == nil {
		got = v.Items
	}
	if !maps.Equal(got, want) {
		h.t.Errorf("got items %q (%v), want %q", got, err, want)
	}
}

// wantJobs checks the jobs that are not stopped, given as "namespace/name:version".
func (h *storyCluster) wantJobs(want string) {
	h.t.Helper()
	jobs, _, err := h.api.Jobs(h.t.Context(), api.QueryOptions{Namespace: api.AllNamespaces})

	var got []string
	for _, j := range jobs {
		if !j.Stop {
			got = append(got, fmt.Sprintf("%s/%s:%d", j.Namespace, j.ID, j.Version))
		}
	}
	if err != nil || strings.Join(got, " ") != want {
		h.t.Errorf("got jobs %q (%v), want %q", got, err, want)
	}
}

// bufferingProxy returns a reverse proxy to the agent that works in virtual time.
func (h *storyCluster) bufferingProxy() http.Handler {
	proxy := h.proxy()

	// The proxy flushes a response of unknown length from a timer, under a mutex. If a large write holds that mutex
	// while it waits for the network, virtual time stops.
	proxy.ModifyResponse = func(res *http.Response) error {
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		res.Body, res.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		return err
	}
	return proxy
}

// intercept returns the URL of a proxy to the agent, which lets handle see the requests for a path first. If handle
// returns an error, that is the response.
func (h *storyCluster) intercept(path string, handle func() *api.Error) string {
	proxy := h.bufferingProxy()
	return serveHTTP(h.t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var refusal *api.Error
		if r.URL.Path == path {
			refusal = handle()
		}
		if refusal == nil {
			proxy.ServeHTTP(w, r)
			return
		}

		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusConflict)
		_ = json.NewEncoder(w).Encode(refusal)
	}))
}

func TestManifestsSecondApply(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		const apply = "apply -f - --stack shop --prune"

		h.pipe(kubeShop("password: sesame1, old: sesame", "a"), apply, 0, `"secrets/login" was created`)
		changed := kubeShop("password: sesame2, new: sesame", "b")
		h.pipe(changed, apply, 1, "differs from its Secret in password, old")
		h.pipe(changed, apply+" --dry-run", 1, "differs from its Secret in password, old")
		h.pipe(kubeSecret("password: sesame1"), "apply -f -", 1, "differs from its Secret in old")
		h.pipe(changed, apply+" --keep-secrets --update-secrets", 1, "contradict")
		h.wantLogin(map[string]string{"password": "sesame1", "old": "sesame"})
		h.wantJobs("default/migrate:0 default/web:0")

		h.pipe(kubeShop("password: sesame2, new: sesame", "a"), apply+" --keep-secrets", 0, "value of password, old")
		h.pipe(kubeSecret("password: sesame3"), "apply -f - --update-secrets --dry-run", 0, "would be updated")
		h.wantLogin(map[string]string{"password": "sesame1", "old": "sesame", "new": "sesame"})

		h.pipe(kubeSecret("password: sesame3"), "apply -f - --update-secrets", 0, "password changed; new, old removed")
		h.wantLogin(map[string]string{"password": "sesame3"})
		h.pipe(kubeShop("password: sesame3", "a"), apply, 0, "version 1") // whether or not the leader was faster
		h.wantJobs("default/migrate:0 default/web:1")

		h.pipe(kubeShop("password: sesame4", "a"), "convert -f - -o $TMP/jobs", 0, "| drover var import -")
		h.pipe("", "apply -f $TMP/jobs --stack shop", 0, `"web" is unchanged`)
		file, _ := os.ReadFile(filepath.Join(h.tmp, "jobs", "web.nomad.hcl"))
		stored, _, err := h.api.JobSubmission(t.Context(), "web", 0, api.QueryOptions{})
		if err != nil || stored.Source != string(file) || strings.Contains(stored.Source, "sesame") {
			t.Errorf("apply stored %+v (%v), and convert wrote\n%s", stored, err, file)
		}
	})
}

// TestManifestsBinarySecret checks that a text value does not hide the stored binary value of its key.
func TestManifestsBinarySecret(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()

		h.pipe(kubeSecret(""), "apply -f -", 0, "was created")
		h.pipe(kubeSecret("")+"data: {key: /w==}\n", "apply -f -", 0, "was updated")
		h.pipe(kubeSecret("key: sesame"), "apply -f - --keep-secrets", 0, "keeps the stored value of key")
		h.wantLogin(map[string]string{"key:base64": "/w=="})
	})
}

func TestManifestsRevert(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()

		h.pipe(kubeShop("password: sesame1", "blue"), "apply -f - --stack shop", 0, "")
		h.pipe(kubeShop("password: sesame2", "green"), "apply -f - --stack shop --update-secrets", 0, "to version 1")
		h.pipe("", "job inspect web", 0, `"green"`)

		h.pipe("", "stack revert shop --detach", 0, "secrets/login has changed since, and is not reverted")
		h.pipe("", "job inspect web", 0, `"blue"`)
		h.wantLogin(map[string]string{"password": "sesame2"})

		// Only the Secret differs, so a revert would change nothing.
		h.pipe(kubeShop("password: sesame3", "blue"), "apply -f - --stack shop --update-secrets", 0, "to version 3")
		h.pipe("", "stack revert shop --to 2 --detach", 1, "differs only in the values of variable secrets/login")
		h.pipe("", "job revert web 2 --detach", 1, "differs only in the values of variable secrets/login")
	})
}

func TestManifestsRefused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		shop := kubeShop("password: sesame", "a")
		custom := shop + "---\napiVersion: example.com/v1\nkind: \"Widget\\e[2J\"\nmetadata: {name: a}\n"

		h.pipe(custom, "apply -f -", 1, "Widget")
		h.pipe(custom, "convert -f - -o $TMP/out", 1, "Widget")
		h.pipe(shop, "convert -f - -o $TMP/out.hcl", 1, "name a directory")
		h.pipe(shop, "apply -f - --stack 'no name'", 1, "no name")
		h.pipe(shop, "apply -f - -f testdata/broken.hcl", 1, "nothing was applied")
		h.pipe(shop, "apply -f - --dry-run", 0, `"secrets/login" would be created`)
		h.pipe(`{"kind":"Secret","stringData":{"a":"sesame"},"apiVersion":"v1"}`, "job run -", 1, "drover apply -f -")
		h.wantJobs("")
		h.wantLogin(nil)

		h.file("web.nomad.hcl", "mine")
		h.pipe(shop, "convert -f - -o $TMP", 1, "web.nomad.hcl already exists")
		if files, _ := filepath.Glob(filepath.Join(h.tmp, "*")); len(files) != 1 {
			t.Errorf("got files %q, want only the existing one", files)
		}

		if err := os.Truncate(h.file("huge.yaml", shop), kubernetes.MaxInputBytes+1); err != nil {
			t.Fatal(err)
		}
		h.pipe("", "apply -f $TMP/huge.yaml", 1, "exceeds the limit of 16 MiB")
	})
}

// TestManifestsInterrupted checks that an apply that fails at its last request has written no variable.
func TestManifestsInterrupted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const apply = "apply -f - --update-secrets --address "
		shop := kubeShop("password: sesame", "a")

		refusing := h.intercept("/v1/jobs/apply", func() *api.Error {
			return api.NewError(api.CodeConflict, "", "full")
		})
		h.pipe(shop, apply+refusing, 1, "full")
		h.wantLogin(nil)
		h.wantJobs("")

		concurrent := h.intercept("/v1/jobs/apply", func() *api.Error {
			h.pipe(kubeShop("password: theirs", "a"), "apply -f -", 0, "")
			return nil
		})
		h.pipe(shop, apply+concurrent, 1, "concurrent changes")
		h.wantLogin(map[string]string{"password": "theirs"})
	})
}

func TestManifestsManySecrets(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		input := kubeShop("password: sesame", "a")
		for i := range 59 {
			input += strings.Replace(kubeSecret("password: sesame"), "login", fmt.Sprint("login", i), 1)
		}
		h.pipe(input, "apply -f - --stack shop", 0, `"secrets/login58" was created`)

		var requests atomic.Int32
		proxy := h.bufferingProxy()
		address := serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			proxy.ServeHTTP(w, r)
		}))
		h.pipe(input, "apply -f - --stack shop --address "+address, 0, `"secrets/login58" is unchanged`)
		if got := requests.Load(); got > 5 {
			t.Errorf("an unchanged apply took %d requests, want at most 5", got)
		}
	})
}

func TestManifestsChecklistHasTheSecrets(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		for _, line := range []string{"apply -f - --dry-run", "apply -f -"} {
			h.pipe(kubeShop("user: bob", "a"), line, 0, `Add password to the Secret for variable "secrets/login"`)
		}
		for _, line := range []string{"apply -f - --dry-run", "apply -f -"} {
			x := h.pipe(kubeShop("user: bob, password: sesame", "a"), line, 0, "password added")
			if strings.Contains(x.all(), "\nVariables\n") {
				t.Errorf("%s lists a variable that it stores:\n%s", line, x.all())
			}
		}
	})
}

func TestManifestsPrune(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		const prune = "apply --prune --yes -f "
		web := kubeConfigMap("a") + kubeWorkload("Deployment", "web")
		h.pipe(kubeShop("password: sesame", "a"), "apply -f - --stack shop", 0, "")
		h.must("job", "run", "--detach", h.file("theirs.hcl", plainJob("theirs")))
		h.removeFile("theirs.hcl")

		h.pipe(web, prune+"-", 1, "--prune would stop theirs")
		h.pipe("", prune+"-", 1, "is empty")
		h.pipe("---\n# Source: shop/templates/web.yaml\n", prune+"-", 1, "is empty")
		h.pipe("apiVersion: v1\nkind: List\nitems: []\n", prune+"-", 1, "nothing was applied")
		h.pipe(kubeSecret("password: sesame"), prune+"-", 1, "would stop every job")
		h.pipe(web+kubeSecret("password: sesame2"), "apply --stack shop --prune --update-secrets -f -", 1, "use --yes")
		h.file("web.yaml", web)
		h.file("migrate.yaml", "")
		h.pipe("", prune+"$TMP", 1, "migrate.yaml is empty")

		// The selected namespace is not pruned if the manifests name another.
		elsewhere := strings.ReplaceAll(web, "\nmetadata: {", "\nmetadata: {namespace: other, ")
		h.pipe(elsewhere, prune+"- --namespace default", 0, "drover job list --namespace other")
		h.wantJobs("default/migrate:0 default/theirs:0 default/web:0 other/web:0")

		h.pipe(web, prune+"- --stack shop", 0, `Stopping job "migrate"`)
		h.wantJobs("default/theirs:0 default/web:0 other/web:0")
		h.wantLogin(map[string]string{"password": "sesame"})
	})
}

func TestManifestsPermissions(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		shop := kubeShop("password: sesame", "a")
		applyAs := func(name, jobs, variables string) string {
			h.must("acl", "policy", "apply", name, h.file(name, fmt.Sprintf(
				"namespace \"default\" {\ncapabilities = [%s]\nvariables {\npath \"*\" { capabilities = [%s] }\n}\n}\n",
				`"list-jobs", "read-job"`+jobs, variables)))
			return "apply -f - --token " + h.must("acl", "token", "create", "--policy", name, "-t", "{{.SecretID}}")
		}

		h.pipe(shop, applyAs("no-jobs", "", `"read", "write"`), 1, "submit-job")
		h.pipe(shop, applyAs("no-write", `, "submit-job"`, `"read"`), 1, "--skip Secret/login")
		h.wantJobs("")
		h.wantLogin(nil)

		noRead := applyAs("no-read", `, "submit-job"`, `"list", "write"`)
		h.pipe(shop, noRead, 0, "was created")
		h.pipe(shop, noRead+" --update-secrets", 0, "is unchanged")
		h.pipe(kubeShop("password: sesame2, user: bob", "b"), noRead, 1, "differs from its Secret in password")
		h.pipe(kubeShop("password: sesame2, user: bob", "b"), noRead+" --keep-secrets", 0, "keeps the stored value")
		h.wantLogin(map[string]string{"password": "sesame", "user": "bob"})
		h.pipe(kubeShop("password: sesame2", "b"), noRead+" --update-secrets", 0, "password changed; user removed")
		h.wantLogin(map[string]string{"password": "sesame2"})
	})
}

// TestManifestsManyJobs checks that the jobs of an apply share the requests that resolve their images.
func TestManifestsManyJobs(t *testing.T) {
	tier.Slow(t, "applies 300 jobs")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		registry := strings.TrimPrefix(serveHTTP(t, http.NotFoundHandler()), "http://")

		var requests atomic.Int32
		address := h.intercept("/v1/jobs/pin", func() *api.Error {
			requests.Add(1)
			return nil
		})

		input := kubeSecret("password: sesame") + kubeConfigMap("a")
		for i := range 300 {
			image := fmt.Sprintf("%s/app:%d", registry, i%16)
			input += strings.Replace(kubeWorkload("Deployment", fmt.Sprint("web", i)), kubeImage, image, 1)
		}

		x := h.runIn(t.Context(), input, "apply", "-f", "-", "--stack", "big", "--address", address)
		if x.code != 0 || strings.Contains(x.all(), "sesame") {
			t.Fatalf("got exit code %d, want 0 and no secret:\n%s", x.code, x.all())
		}

		if n := len(strings.Fields(h.must("job", "list", "-o", "name"))); n != 300 || requests.Load() != 1 {
			t.Errorf("registered %d jobs with %d requests for images, want 300 and 1", n, requests.Load())
		}
		if n := strings.Count(x.err, "is not pinned"); n != 16 {
			t.Errorf("got %d warnings, want one for each of the 16 images", n)
		}
	})
}
