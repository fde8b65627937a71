package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/cmd/drover/internal/apply"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/state"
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

	runs    bool // the refusal needs a running service
	inJob   bool // the job alone shows the edit, so that it is refused from the job editor and `job run` too
	cordons bool // before the edit, a second node joins and the first becomes ineligible

	// isLocal is set if the edit is in the checkout's untracked files. Git has none, and must change nothing.
	isLocal bool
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
	colleagues := func(file, before string) refusalCase {
		return refusalCase{
			cause: cause.LocalDiffers, want: file, flags: "--stack shop --prune", lift: "--update-secrets",
			before: before, after: "echo dev >" + file, isLocal: true,
		}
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
			before: secret + password, after: "echo PW=sesame2 >.env", isLocal: true,
		},
		"colleague's config": colleagues("a.local", "echo live >a.local\n"+
			writeShop("configs: [a]")+"echo 'configs: {a: {file: a.local}}' >>compose.yml\n"),
		"colleague's new file": colleagues("conf/b.local",
			"mkdir conf; echo a >conf/a\n"+writeShop("volumes: [./conf:/conf:ro]")),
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
			cause: cause.DoesNotFit, want: "would fit on no node", runs: true, inJob: true,
			before: writeShop("volumes: [data:/d]"), after: writeShop("volumes: [data:/d], mem_reservation: 900g"),
		},
		"move": {
			cause: cause.Moves, want: "from node n1 to n2", lift: "--allow-moves",
			runs: true, cordons: true, inJob: true,
			before: writeShop("ports: ['8099:80']"), after: writeShop("ports: ['8099:80'], user: app"),
		},
		"job of another stack": {
			cause: cause.OtherProject, want: `belongs to stack "shop"`, flags: "--stack blog",
			before: writeFile("all.yaml", workload),
		},
		"pruning without a stack": {
			cause: cause.OutsideStack, want: "would stop a", flags: "--prune",
			before: writeFile("a.hcl", plainJob("a")), after: writeFile("a.hcl", plainJob("b")),
		},
	}
}

func TestEveryClientGetsTheSameRefusal(t *testing.T) {
	need.Program(t, "git")
	for name, c := range refusalCases(t) {
		t.Run(name, func(t *testing.T) {
			run := func(t *testing.T) { c.run(newStoryCluster(t, withSimulatedContainers).ready()) }
			if !c.cordons {
				inVirtualTime(t, run)
				return
			}

			t.Parallel()
			run(t) // in virtual time, a story has only one host
		})
	}
}

func withSimulatedContainers(cfg *config.Config) { cfg.Drivers.Enabled = []string{"containerd"} }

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
	if c.cordons {
		h.joinWorker(withSimulatedContainers)
		h.must("node", "eligibility", "--disable", "n1")
	}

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

	if words := strings.Fields(flags); words[0] == "--stack" { // Git and the web UI cannot prune without a stack
		seen.pasteClone(words[1], check)

		if c.isLocal {
			h.inTemp("git -C clone clean -fxq")
		}
		res := h.applyClone(words)
		if !c.isLocal {
			check("Git", res.Cause, res.Error)
		} else if after := stored(); res.Error != "" || after != before {
			h.t.Errorf("Git: got %q, and the cluster went from %q to %q", res.Error, before, after)
		}
	}
	if c.inJob {
		seen.editJob(request, c.lift, check)
	}
	if c.isLocal {
		h.inTemp("cd clone\n" + c.after)
	}
	if c.lift != "" {
		h.pipe("", command+" "+c.lift, 0, "")
	}
}

// joinWorker starts the agent of a second node, n2.
func (h *storyCluster) joinWorker(edit func(*config.Config)) {
	invited, err := h.api.Invite(h.t.Context(), &api.InvitationRequest{Role: state.RoleWorker})
	if err != nil {
		h.t.Fatal(err)
	}

	cfg := config.Dev()
	cfg.Name, cfg.DataDir, cfg.Ports = "n2", h.t.TempDir(), freePorts(h.t)
	cfg.Server, cfg.ConsulCatalog.Enabled = config.Default().Server, false
	edit(&cfg)

	worker := &storyCluster{t: h.t}
	membership := &agent.Membership{Token: invited.Token, Servers: []string{invited.Server}}
	if err := worker.start(cfg, membership); err != nil {
		h.t.Fatal(err)
	}
	h.waitOutput("node status n2", 0, "ready")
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
