package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/cmd/drover/internal/apply"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/state/cause"
)

// refusalCase is an edit that the leader refuses, whichever client sends it.
type refusalCase struct {
	cause cause.Code
	want  string // in the message

	// before is a script that writes the directory shop, which is committed without the files *.local and .env, and
	// applied. after edits a clone of it.
	before, after string

	flags string // of the refused apply; by default, --stack shop
	lift  string // the further flags that make it succeed, if any do

	runs     bool // the refusal needs a running service
	inJob    bool // the job alone shows the edit, so that it is refused from the job editor and `job run` too
	notInGit bool // no commit can make the edit
}

// writeFile returns a script that writes a file.
func writeFile(name, text string) string { return "cat >" + name + " <<'END'\n" + text + "\nEND\n" }

// writeShop returns a script that writes a project. Its service web has further keys, and it has further services.
func writeShop(keys string, services ...string) string {
	text := "name: shop\nvolumes: {data: {}, other: {}}\nservices:\n  web: {image: app:1, " + keys + "}"
	for _, s := range services {
		text += "\n  " + strings.Replace(s, "{", "{image: app:1, ", 1)
	}
	return writeFile("compose.yml", text)
}

func refusalCases(t *testing.T) map[string]refusalCase {
	const (
		route  = "labels: ['traefik.http.routers.web.rule=Host(`a.test`)'"
		auth   = ", traefik.http.routers.web.middlewares=staff@file"
		proxy  = "proxy: {command: --entrypoints.web.http.middlewares=staff}"
		secret = "echo PW=sesame1 >.env\n"
	)
	removal := func(want, before, after string) refusalCase {
		return refusalCase{cause: cause.Removes, want: want, before: before, after: after, lift: "--prune", inJob: true}
	}
	password := writeShop("environment: {DB_PASSWORD: '${PW:-dev}'}")
	workload := kubeWorkload("Deployment", "web") + kubeConfigMap("a")
	service := "---\n{apiVersion: v1, kind: Service, metadata: {name: web}, " +
		"spec: {selector: {app: web}, ports: [port: 80]}}\n"

	return map[string]refusalCase{
		"service": removal("the service db", writeShop("", "db: {}"), writeShop("")),
		"renamed volume": removal("the volume shop_data", writeShop("volumes: [data:/d]"),
			writeShop("volumes: [other:/d]")),
		"secret":     removal("of web", secret+password, writeShop("environment: {DB_PASSWORD: dev}")),
		"middleware": removal("the guard staff@file of web", writeShop(route+auth+"]"), writeShop(route+"]")),
		"route":      removal("the last address of web", writeShop(route+"]"), writeShop("")),
		"port":       removal("the last address of web", writeShop("ports: ['8099:80']"), writeShop("")),
		"setting of Traefik": removal("the guard entrypoints.web.http.middlewares=staff", writeShop(route+"]", proxy),
			writeShop(route+"]", "proxy: {command: '--entrypoints.web.address=:80'}")),
		"ignored file": {
			cause: cause.Removes, want: "untracked file conf/b.local", lift: "--prune",
			before: "mkdir conf; echo a >conf/a; echo b >conf/b.local\n" + writeShop("volumes: [./conf:/conf:ro]"),
		},
		"object of a workload": {
			cause: cause.Removes, want: "Service/web", lift: "--prune",
			before: writeFile("all.yaml", workload+service), after: writeFile("all.yaml", workload),
		},

		"Traefik": {
			cause: cause.Middleware, want: "would lose Traefik's", flags: "--stack shop --prune",
			before: writeShop(route+"]", proxy), after: writeShop(route + "]"),
		},
		"filled directory": {
			cause: cause.FilesChanged, want: "would not reach", lift: "--keep-files up",
			before: "mkdir up; echo a >up/a\n" + writeShop("volumes: [./up:/up]"), after: "echo b >up/a",
		},
		"missing writable mount": {
			cause: cause.InputMissing, want: "is missing or empty", flags: "--stack shop --prune",
			before: "echo a >a.local\n" + writeShop("volumes: [./a.local:/a:ro]"),
			after:  writeShop("volumes: [./a.local:/a]"),
		},
		"override file": {
			cause: cause.InputMissing, want: "compose.override.yml", lift: "--prune",
			before: writeShop("") + writeFile("compose.override.yml", "services: {web: {user: app}}"),
			after:  "rm compose.override.yml",
		},
		"colleague's .env": {
			cause: cause.LocalDiffers, want: ".env (PW)", flags: "--stack shop --prune", lift: "--update-secrets",
			before: secret + password, after: "echo PW=sesame2 >.env", notInGit: true,
		},
		"Secret": {
			cause: cause.SecretDiffers, want: "differs from its Secret", lift: "--update-secrets",
			before: writeFile("all.yaml", workload+kubeSecret("password: sesame1")),
			after:  writeFile("all.yaml", workload+kubeSecret("password: sesame2")),
		},
		"ciphertext": {
			cause: cause.Ciphertext, want: "ciphertext", before: writeShop(""),
			after: writeShop("env_file: app.env") + writeFile("app.env", sopsSample(t, "one.env")),
		},
		"more memory": {
			cause: cause.DoesNotFit, want: "would fit on no node", runs: true,
			before: writeShop("volumes: [data:/d]"), after: writeShop("volumes: [data:/d], mem_limit: 900g"),
		},
		"job of another stack": {
			cause: cause.OtherProject, want: `belongs to stack "shop"`, flags: "--stack blog",
			before: writeFile("a.hcl", plainJob("a")),
		},
		"pruning without a stack": {
			cause: cause.OutsideStack, want: "would stop a", flags: "--prune", notInGit: true,
			before: writeFile("a.hcl", plainJob("a")), after: writeFile("a.hcl", plainJob("b")),
		},
	}
}

func TestEveryClientGetsTheSameRefusal(t *testing.T) {
	need.Program(t, "git")
	for name, c := range refusalCases(t) {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				simulatesContainers := func(cfg *config.Config) { cfg.Drivers.Enabled = []string{"containerd"} }
				c.run(newStoryCluster(t, simulatesContainers).ready())
			})
		})
	}
}

func (c refusalCase) run(h *storyCluster) {
	h.pipe("name: app:1", "image import -", 0, "Imported")
	h.inTemp("mkdir shop; cd shop; printf '*.local\\n.env\\n' >.gitignore\n" + c.before +
		"git init -q; commit .; git clone -q . ../clone; cd ../clone\n" + c.after)

	flags := cmp.Or(c.flags, "--stack shop")
	first := "apply -f $TMP/shop"
	if strings.Contains(flags, "--stack") {
		first += " --stack shop"
	}
	if c.runs {
		first += " --wait"
	}
	h.pipe("", first, 0, "")

	stored := func() string {
		return h.must("job", "list", "-t", "{{range .}}{{.ID}}:{{.JobModifyIndex}} {{end}}") +
			h.must("var", "list", "-t", "{{range .}}{{.Path}}:{{.ModifyIndex}} {{end}}")
	}
	before := stored()
	check := func(client string, got cause.Code, message string) {
		h.t.Helper()
		if got != c.cause || !strings.Contains(message, c.want) {
			h.t.Errorf("%s: got %q and %q, want %q and %q", client, got, message, c.cause, c.want)
		}
		if after := stored(); after != before {
			h.t.Fatalf("%s: the cluster went from %q to %q", client, before, after)
		}
	}

	seen := h.watchRefusals()
	command := "apply -f $TMP/clone --yes " + flags
	for _, line := range []string{command + " --dry-run", command} {
		x := h.pipe("", line+" --address "+seen.url, 1, "")
		check(line, seen.take().Cause, x.all())
	}

	request := seen.request()
	for _, path := range []string{"/v1/jobs/apply/plan", "/v1/jobs/apply"} {
		e := seen.put(path+"?namespace=*", request)
		check(path, e.Cause, e.Message)
	}

	if !c.notInGit {
		res := h.applyClone(strings.Fields(flags))
		check("Git", res.Cause, res.Error)
	}
	if c.inJob {
		checkJobAlone(h, seen, request, check)
	}
	if c.lift != "" {
		h.pipe("", command+" "+c.lift, 0, "")
	}
}

// checkJobAlone submits the job of an apply request as the web UI's editor does, and with `job plan` and `job run`.
func checkJobAlone(h *storyCluster, seen *refusalWatcher, request []byte, check func(string, cause.Code, string)) {
	var applied api.ApplyRequest
	if err := json.Unmarshal(request, &applied); err != nil {
		h.t.Fatal(err)
	}

	index := applied.Jobs[0].JobModifyIndex
	job, _ := json.Marshal(applied.Jobs[0].Job) // it was decoded from JSON
	for path, body := range map[string]string{
		"/v1/job/shop/plan": fmt.Sprintf(`{"Job": %s}`, job),
		"/v1/jobs":          fmt.Sprintf(`{"Job": %s, "EnforceIndex": true, "JobModifyIndex": %d}`, job, index),
	} {
		e := seen.put(path+"?namespace=default", []byte(body))
		check(path, e.Cause, e.Message)
	}

	file := h.file("job.json", fmt.Sprintf(`{"Job": %s}`, job))
	for command, code := range map[string]int{"job plan": 255, "job run --detach": 1} {
		x := h.pipe("", command+" "+file+" --address "+seen.url, code, "--prune")
		check(command, seen.take().Cause, x.all())
	}

	x := h.runIn(h.t.Context(), "", "job", "plan", "--prune", file)
	if !strings.Contains(x.all(), "To apply this plan") {
		h.t.Errorf("job plan --prune: got %s", x.all())
	}
}

// applyClone applies the directory clone like a commit of a followed stack. flags starts with --stack NAME.
func (h *storyCluster) applyClone(flags []string) gitapply.Result {
	var out lockedBuffer
	return apply.FromGit(h.t.Context(), h.app(strings.NewReader(""), &out, &out), gitapply.Request{
		Stack: flags[1], Namespace: api.DefaultNamespace, Args: append(flags[2:], "-f", filepath.Join(h.tmp, "clone")),
	})
}

// refusalWatcher is a proxy to the agent that remembers the last refusal.
type refusalWatcher struct {
	h     *storyCluster
	url   string
	proxy http.Handler

	mu      sync.Mutex
	body    []byte // of the request
	refusal api.Error
}

func (h *storyCluster) watchRefusals() *refusalWatcher {
	w := &refusalWatcher{h: h, proxy: h.bufferingProxy()}
	w.url = serveHTTP(h.t, w)
	return w
}

func (w *refusalWatcher) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // the agent rejects a part of one
	r.Body = io.NopCloser(bytes.NewReader(body))
	res := httptest.NewRecorder()
	w.proxy.ServeHTTP(res, r)

	if res.Code >= http.StatusBadRequest && r.Method != http.MethodGet {
		w.mu.Lock()
		w.body, w.refusal = body, api.Error{}
		_ = json.Unmarshal(res.Body.Bytes(), &w.refusal) // otherwise it has no cause
		w.mu.Unlock()
	}

	for name, values := range res.Header() {
		out.Header()[name] = values
	}
	out.WriteHeader(res.Code)
	_, _ = out.Write(res.Body.Bytes())
}

// take returns the last refusal, and forgets it.
func (w *refusalWatcher) take() (e api.Error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e, w.refusal = w.refusal, api.Error{}
	return e
}

// request returns the body of the last refused request.
func (w *refusalWatcher) request() []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.body
}

// put sends a request without the API's client, and returns its refusal.
func (w *refusalWatcher) put(path string, body []byte) api.Error {
	r := httptest.NewRequestWithContext(w.h.t.Context(), http.MethodPut, w.url+path, bytes.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+w.h.token)
	r.Header.Set("Content-Type", "application/json")
	w.ServeHTTP(httptest.NewRecorder(), r)
	return w.take()
}

func TestDeployRemovesWhatItIsAskedTo(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.inTemp("echo PW=sesame >.env\n" + writeShop("environment: {DB_PASSWORD: $PW}"))
		h.pipe("", "apply -f $TMP --no-pin", 0, "")

		h.pipe("", "deploy --name shop --detach --env DB_PASSWORD=dev", 1, "would lose the secret")
		h.pipe("", "deploy --name shop --detach --remove-env DB_PASSWORD", 0, "")
	})
}
