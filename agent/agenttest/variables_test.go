package agenttest

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// passwordJob returns a job whose tasks render the password of the variable app/db into their secrets directory.
func passwordJob(count int) *state.Job {
	j := rollingJob("web", count, "0")
	j.TaskGroups[0].Tasks[0].Templates = []state.Template{{
		EmbeddedTmpl: `{{ with nomadVar "app/db" }}{{ .password }}{{ end }}`, DestPath: "secrets/password",
		ChangeMode: state.ChangeRestart, Perms: "0600",
	}}
	return j
}

// passwords returns the number of running tasks that have each password in their secrets directory.
func (c *Cluster) passwords() map[string]int {
	c.t.Helper()
	found := map[string]int{}
	for _, n := range c.Nodes {
		for _, id := range n.Machine.Running() {
			spec, _ := n.Machine.Spec(runtime.TaskID{AllocID: id.AllocID, Task: "t"})
			text, err := os.ReadFile(filepath.Join(spec.Dirs.Secrets, "password"))
			if err != nil {
				c.t.Fatal(err)
			}
			found[string(text)]++
		}
	}
	return found
}

func putPassword(t *testing.T, via *Node, password string) {
	t.Helper()
	_, err := via.API.PutVariable(t.Context(), "app/db", map[string]string{"password": password}, nil,
		api.WriteOptions{})
	if err != nil {
		t.Fatal(err)
	}
}

// TestVariablesReachTasks checks that a task waits for its variable, that a change reaches one allocation at a time,
// and that the value appears only in the tasks' secrets directories.
func TestVariablesReachTasks(t *testing.T) {
	const first, second = "canary-4fzq8w7h", "canary-9xk2mv5t"
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[2]
		if err := c.Run(via, passwordJob(3)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if n := c.Tasks(); n != 0 {
			t.Fatalf("%d tasks are running without their variable", n)
		}
		o, err := via.API.Overview(t.Context())
		if err != nil || len(o.Problems) != 1 || !strings.HasSuffix(o.Problems[0].Why, "`drover var put app/db`.") {
			t.Errorf("%+v, %v", o, err)
		}
		putPassword(t, via, first)
		c.waitDeployment(via, "web", 2*time.Minute)
		if got := c.passwords(); got[first] != 3 {
			t.Fatalf("the tasks have the passwords %v", got)
		}
		putPassword(t, via, second)
		for n, since := 0, time.Now(); n < 3; time.Sleep(100 * time.Millisecond) {
			now := c.passwords()[second]
			if now > n+1 || now > n && n > 0 && time.Since(since) < 10*time.Second {
				t.Fatalf("%d tasks have the new value, %s after %d had it", now, time.Since(since), n)
			}
			if now > n {
				n, since = now, time.Now()
			}
			if time.Since(since) > time.Minute {
				t.Fatalf("only %d tasks have the new value", n)
			}
		}
		c.wantOnlyInSecrets(t, first, second)
	})
}

// wantOnlyInSecrets fails the test if any of the texts appears in a snapshot, an API response, the logs, or a file
// outside the tasks' secrets directories.
func (c *Cluster) wantOnlyInSecrets(t *testing.T, texts ...string) {
	t.Helper()
	search := func(where string, data []byte) {
		for _, text := range texts {
			forms := []string{text}
			for shift := range 3 { // JSON encodes bytes as base64, at any of three alignments
				coded := base64.StdEncoding.EncodeToString([]byte(strings.Repeat("x", shift) + text))
				forms = append(forms, coded[4:len(coded)-4])
			}
			for _, form := range forms {
				if bytes.Contains(data, []byte(form)) {
					t.Errorf("%s is in %s", text, where)
				}
			}
		}
	}
	via := c.Nodes[0]
	backup, _, err := via.API.SaveSnapshot(t.Context(), false)
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(backup)
	if err != nil || len(data) == 0 {
		t.Fatalf("%d bytes of a backup, %v", len(data), err)
	}
	search("a backup", data)
	for _, path := range []string{"/v1/event/stream?index=1&follow=false", "/v1/metrics", "/v1/vars", "/v1/job/web",
		"/v1/agent/pprof/heap", "/v1/agent/pprof/goroutine?debug=2", "/v1/agent/self"} {
		req, err := via.API.RawRequest(t.Context(), http.MethodGet, path, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		res, err := via.API.RawDo(req)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(res.Body)
		if err = errors.Join(err, res.Body.Close()); err != nil || res.StatusCode != http.StatusOK {
			t.Errorf("%s: %s, %v", path, res.Status, err)
		}
		search(path, body)
	}
	search("the agents' logs", c.logs.Bytes())
	for _, n := range c.Nodes {
		err := filepath.WalkDir(n.Dir, func(path string, e fs.DirEntry, err error) error {
			if err != nil || e.IsDir() || strings.Contains(path, "/t/secrets/") {
				return err
			}
			data, err := os.ReadFile(path)
			search(path, data)
			return err
		})
		if err != nil {
			t.Error(err)
		}
	}
}

// TestBrokenVariable checks that five of six allocations never receive a value that breaks the first.
func TestBrokenVariable(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		putPassword(t, via, "good")
		if err := c.Run(via, passwordJob(6)); err != nil {
			t.Fatal(err)
		}
		c.waitDeployment(via, "web", 5*time.Minute)
		for _, n := range c.Nodes {
			n.Machine.Hook(func(op string, _ runtime.TaskID) error {
				if op == fake.OpStart {
					return errors.New("invalid password")
				}
				return nil
			})
		}
		putPassword(t, via, "bad")
		checkUnaffected := func() error {
			if got := c.passwords()["good"]; got != 5 {
				return fmt.Errorf("%d tasks have the good value, want 5", got)
			}
			return nil
		}
		c.Eventually(10*time.Second, checkUnaffected)
		c.Always(10*time.Minute, checkUnaffected)
	})
}

// TestDataKeyRotation checks that every acknowledged variable can be decrypted, although the data key was rotated and
// the leader crashed during the writes.
func TestDataKeyRotation(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		ctx, via := t.Context(), c.Nodes[3].API
		var written []string
		var writing sync.WaitGroup
		writing.Go(func() {
			for i := range 60 {
				path := fmt.Sprint("v", i)
				if _, err := via.PutVariable(ctx, path, map[string]string{"is": path}, nil,
					api.WriteOptions{}); err == nil {
					written = append(written, path)
				}
				time.Sleep(50 * time.Millisecond)
			}
		})
		for i := range 6 {
			time.Sleep(400 * time.Millisecond)
			if _, err := via.RotateKeyring(ctx, api.WriteOptions{}); err != nil {
				t.Error(err)
			} else if i == 3 {
				c.Leader().Crash()
			}
		}
		writing.Wait()
		if len(written) < 30 {
			t.Errorf("only %d variables were written", len(written))
		}
		for _, path := range written {
			if v, _, err := via.Variable(ctx, path, nil, api.QueryOptions{}); err != nil || v.Items["is"] != path {
				t.Errorf("%s: %+v, %v", path, v, err)
			}
		}
	})
}

// TestTemplateErrorsRedactSecrets checks that a template error does not quote the value that caused it.
func TestTemplateErrorsRedactSecrets(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		via, job := c.Nodes[0], passwordJob(1)
		putPassword(t, via, "canary-3jd8s2kq")
		job.TaskGroups[0].Tasks[0].Templates[0].EmbeddedTmpl = `{{ key "app/db/password" | parseInt }}`
		if err := c.Run(via, job); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		o, err := via.API.Overview(t.Context())
		if err != nil || !strings.Contains(fmt.Sprint(o.Problems), "[redacted]") {
			t.Errorf("%+v, %v", o, err)
		}
		c.wantOnlyInSecrets(t, "canary-3jd8s2kq")
	})
}

// TestCrashOutputRedactsSecrets checks that secret values, including those that have since been replaced, are redacted
// from the output that is reported for a crashed task.
func TestCrashOutputRedactsSecrets(t *testing.T) {
	const first, second, third = "canary-6tq1z8vb", "canary-2hn7c4ys", "canary-8wd5r3kf"
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		via, job := c.Nodes[0], passwordJob(1)
		putPassword(t, via, first)
		job.TaskGroups[0].Tasks[0].Templates[0].ChangeMode = state.ChangeNoop
		if err := c.Run(via, job); err != nil {
			t.Fatal(err)
		}
		c.waitDeployment(via, "web", time.Minute)
		putPassword(t, via, second+"\n"+third)
		time.Sleep(time.Minute)
		id := runtime.TaskID{AllocID: via.Machine.Running()[0].AllocID, Task: "t"}
		spec, _ := via.Machine.Spec(id)
		output := fmt.Appendf(nil, "cannot log in as bob:%s@db\n%s\n%s\n", first, second, third)
		err := errors.Join(os.WriteFile(spec.Stderr, output, 0o600), via.Machine.Exit(id, runtime.Exit{Code: 1}))
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		a, _, err := via.API.Allocation(t.Context(), id.AllocID, api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		shown, _ := json.Marshal(a)
		if want := `["cannot log in as bob:[redacted]@db","[redacted]","[redacted]"]`; !bytes.Contains(shown,
			[]byte(want)) {
			t.Errorf("the allocation is %s, want %s in it", shown, want)
		}
		if err := os.Truncate(spec.Stderr, 0); err != nil {
			t.Fatal(err)
		}
		c.wantOnlyInSecrets(t, first, second, third)
	})
}
