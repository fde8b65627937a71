package otlp

import (
	"bytes"
	"encoding/base64"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"
)

func (a *agent) forwardTo(c *collector, host, token string) {
	a.run(c.cert, "operator", "logs", "set-config", "--otlp-endpoint", "https://"+host+":"+c.port,
		"--otlp-ca-cert", "-", "--otlp-header", "Authorization=Bearer "+token)
}

func TestForwarding(t *testing.T) {
	c, a := newCollector(), startAgent(t)
	stopCollector := c.start(t)

	t.Log("a wrong password loses nothing")
	start := time.Now()
	a.forwardTo(c, "127.0.0.1", "wrong")
	a.runScript("brief", `printf 'one\npoison\n\377\n'; sleep 2; printf end >&2`)
	a.await("401 Unauthorized", "health")

	corrected := time.Now()
	a.forwardTo(c, "127.0.0.1", token)
	brief := []string{"one", "[drover] lines rejected with status 500: 1", "\uFFFD", "end"}
	got := c.expect(t, "brief", brief...)
	hasOwnTime := got[0].time.After(start) && got[0].time.Before(corrected)
	if !hasOwnTime || got[0].stream != "stdout" || got[3].stream != "stderr" {
		t.Errorf("wrong time or stream: %v", got)
	}
	for key, want := range map[string]string{
		"service.name": "brief", "drover.namespace": "default", "drover.group": "g", "drover.task": "t",
		"drover.node": "n1",
	} {
		if value := got[0].resource[key]; value != want {
			t.Errorf("%s is %v, want %s", key, value, want)
		}
	}

	t.Log("an outage with a crash of the agent loses and repeats nothing")
	stopCollector()
	a.runScript("many", "seq 50000")
	a.await("connection refused", "health")
	a.stop(syscall.SIGKILL)
	a.start()
	stopCollector = c.start(t)

	var numbers []string
	for i := range 50000 {
		numbers = append(numbers, strconv.Itoa(i+1))
	}
	c.expect(t, "many", numbers...)
	c.expect(t, "brief", brief...)
	eventually(t, "the condition to clear", func() bool {
		_, err := a.try("", "health")
		return err == nil
	})

	t.Log("a service can be the destination, and gets the last line of a purged job")
	a.forwardTo(c, serviceHost, token)
	stopCollector() // a task does not start while another program has its port
	a.runScript("otel", "echo started; sleep 120", "network {", `port "http" { static = `+c.port+" }", "}",
		"service {", `name = "otel"`, `port = "http"`, "}")
	a.await("started", "logs", "otel")
	c.start(t)
	a.runScript("purged", "trap 'echo bye; exit' INT TERM; echo hello; sleep 120 & wait")
	c.expect(t, "purged", "hello")
	a.run("", "job", "stop", "--purge", "purged")
	c.expect(t, "purged", "hello", "bye")
	a.run("", "job", "stop", "--purge", "otel")

	checkTokenIsNotStored(t, a.dir)
}

func checkTokenIsNotStored(t *testing.T, dir string) {
	encoded := base64.StdEncoding.AppendEncode(nil, []byte("Bearer "+token))
	check(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return nil // the agent is removing allocations
		}
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(token)) || bytes.Contains(data, encoded) {
			t.Errorf("%s contains the token", path)
		}
		return nil
	}))
}
