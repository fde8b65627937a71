package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"testing"
)

// TestDebugBundleIsWrittenAtomically runs in real time, because a CPU profile would stop virtual time.
func TestDebugBundleIsWrittenAtomically(t *testing.T) {
	h := newStoryCluster(t).ready()
	h.must("job", "run", "--detach", h.file("web.hcl", jobSpec("web", "service", 1, `stdout = "x"`)))
	path := filepath.Join(h.tmp, "d.tar.gz")
	x := h.run("operator", "debug", "--duration", "1s", "--output", path, "--agent", "n1", "--agent", "../nobody")
	if x.code != 0 || !strings.Contains(x.out, "1 item could not be collected") {
		t.Fatalf("exit %d\n%s", x.code, x.all())
	}
	files := untar(t, path)
	var names []string
	for name := range files {
		names = append(names, name[strings.Index(name, "/")+1:])
	}
	sort.Strings(names)
	want := "agents/n1-ID/agent.log agents/n1-ID/cpu.pprof agents/n1-ID/goroutines.txt agents/n1-ID/health.json " +
		"agents/n1-ID/heap.pprof agents/n1-ID/host.json " +
		"agents/n1-ID/metrics-later.prom agents/n1-ID/metrics.prom agents/n1-ID/self.json " +
		"cluster/allocations.json cluster/evictions.json cluster/jobs.json cluster/leader.json cluster/members.json " +
		"cluster/nodes.json cluster/raft.json " +
		"cluster/specifications.json errors.txt version.json"
	if got := strings.ReplaceAll(strings.Join(names, " "), "n1-"+h.idOf("n1")[:8], "n1-ID"); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	for name, text := range files {
		if strings.HasSuffix(name, "errors.txt") && !strings.Contains(text, `no agent matches "../nobody"`) {
			t.Errorf("errors.txt: %s", text)
		}
	}
	if _, err := os.Stat(path + ".part"); !os.IsNotExist(err) {
		t.Error("the partial archive was not removed:", err)
	}
	h.stop()
	if x := h.run("operator", "debug", "--output", h.tmp); x.code != 1 ||
		!strings.Contains(x.err, "cannot reach the agent") {
		t.Errorf("without an agent: exit %d\n%s", x.code, x.all())
	}
}

// untar returns the contents of the files in a gzipped tar archive, by name.
func untar(t *testing.T, path string) map[string]string {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	zip, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for r := tar.NewReader(zip); ; {
		head, err := r.Next()
		if errors.Is(err, io.EOF) {
			return out
		}
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		out[head.Name] = string(data)
	}
}
