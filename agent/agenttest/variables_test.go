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

// readsPassword is a job whose tasks have the password of app/db in their secrets.
func readsPassword(count int) *state.Job {
	j := rolled("web", count, "0")
	j.TaskGroups[0].Tasks[0].Templates = []state.Template{{
		EmbeddedTmpl: `{{ with nomadVar "app/db" }}{{ .password }}{{ end }}`, DestPath: "secrets/password",
		ChangeMode: state.ChangeRestart, Perms: "0600",
	}}
	return j
}

// passwords are what the running tasks have in their secrets, with how many have each.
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

// TestVariablesReachTasks: a task waits for its variable; a change reaches one allocation after the other, and one that
// breaks the first keeps the others from it. The value is nowhere but in the task's secrets.
func TestVariablesReachTasks(t *testing.T) {
	const first, second = "canary-4fzq8w7h", "canary-9xk2mv5t"
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[2]
		if err := c.Run(via, readsPassword(3)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if n := c.Tasks(); n != 0 {
			t.Fatalf("%d tasks run without their variable", n)
		}
		o, err := via.API.Overview(t.Context())
		if err != nil || len(o.Problems) != 1 || !strings.HasSuffix(o.Problems[0].Why, "`drover var put app/db`.") {
			t.Errorf("%+v, %v", o, err)
		}
		putPassword(t, via, first)
		c.ended(via, "web", 2*time.Minute)
		if got := c.passwords(); got[first] != 3 {
			t.Fatalf("they have %v", got)
		}
		putPassword(t, via, second)
		for n, since := 0, time.Now(); n < 3; time.Sleep(100 * time.Millisecond) {
			now := c.passwords()[second]
			if now > n+1 || now > n && n > 0 && time.Since(since) < 10*time.Second {
				t.Fatalf("%d have the new value, %s after %d had", now, time.Since(since), n)
			}
			if now > n {
				n, since = now, time.Now()
			}
			if time.Since(since) > time.Minute {
				t.Fatalf("only %d have the new value", n)
			}
		}
		c.onlyInSecrets(t, first, second)
	})
}

// onlyInSecrets looks for texts in all that shows or keeps the cluster's state, and on the machines' disks.
func (c *Cluster) onlyInSecrets(t *testing.T, texts ...string) {
	t.Helper()
	look := func(where string, data []byte) {
		for _, text := range texts {
			forms := []string{text}
			for shift := range 3 { // as JSON has bytes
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
	look("a backup", data)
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
		answer, err := io.ReadAll(res.Body)
		if err = errors.Join(err, res.Body.Close()); err != nil || res.StatusCode != http.StatusOK {
			t.Errorf("%s: %s, %v", path, res.Status, err)
		}
		look(path, answer)
	}
	look("the agents' logs", c.logs.Bytes())
	for _, n := range c.Nodes {
		err := filepath.WalkDir(n.Dir, func(path string, e fs.DirEntry, err error) error {
			if err != nil || e.IsDir() || strings.Contains(path, "/t/secrets/") {
				return err
			}
			data, err := os.ReadFile(path)
			look(path, data)
			return err
		})
		if err != nil {
			t.Error(err)
		}
	}
}

// TestBrokenVariable: five of six allocations never see a value that breaks the first.
func TestBrokenVariable(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		putPassword(t, via, "good")
		if err := c.Run(via, readsPassword(6)); err != nil {
			t.Fatal(err)
		}
		c.ended(via, "web", 5*time.Minute)
		for _, n := range c.Nodes {
			n.Machine.Hook(func(op string, _ runtime.TaskID) error {
				if op == fake.OpStart {
					return errors.New("it cannot work with that")
				}
				return nil
			})
		}
		putPassword(t, via, "bad")
		spared := func() error {
			if got := c.passwords()["good"]; got != 5 {
				return fmt.Errorf("%d keep the good value", got)
			}
			return nil
		}
		c.Eventually(10*time.Second, spared)
		c.Always(10*time.Minute, spared)
	})
}

// TestDataKeyTurns: every variable that was acknowledged opens, although the key turned and the leader died meanwhile.
func TestDataKeyTurns(t *testing.T) {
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
			t.Errorf("only %d were written", len(written))
		}
		for _, path := range written {
			if v, _, err := via.Variable(ctx, path, nil, api.QueryOptions{}); err != nil || v.Items["is"] != path {
				t.Errorf("%s: %+v, %v", path, v, err)
			}
		}
	})
}

// TestErrorsKeepSecrets: a template that fails on a value does not quote it.
func TestErrorsKeepSecrets(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		via, job := c.Nodes[0], readsPassword(1)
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
		c.onlyInSecrets(t, "canary-3jd8s2kq")
	})
}

// TestCrashKeepsSecrets: what a task prints before it crashes reaches the cluster without the values that it was given,
// also those that were replaced since.
func TestCrashKeepsSecrets(t *testing.T) {
	const first, second, third = "canary-6tq1z8vb", "canary-2hn7c4ys", "canary-8wd5r3kf"
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		via, job := c.Nodes[0], readsPassword(1)
		putPassword(t, via, first)
		job.TaskGroups[0].Tasks[0].Templates[0].ChangeMode = state.ChangeNoop
		if err := c.Run(via, job); err != nil {
			t.Fatal(err)
		}
		c.ended(via, "web", time.Minute)
		putPassword(t, via, second+"\n"+third)
		time.Sleep(time.Minute)
		id := runtime.TaskID{AllocID: via.Machine.Running()[0].AllocID, Task: "t"}
		spec, _ := via.Machine.Spec(id)
		said := fmt.Appendf(nil, "cannot log in as bob:%s@db\n%s\n%s\n", first, second, third)
		err := errors.Join(os.WriteFile(spec.Stderr, said, 0o600), via.Machine.Exit(id, runtime.Exit{Code: 1}))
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
		c.onlyInSecrets(t, first, second, third)
	})
}
