package main

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/e2e/released"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

const testdata = "e2e/released/testdata"

func main() {
	if err := start(); err != nil {
		fmt.Fprintln(os.Stderr, "make released data:", err)
		os.Exit(1)
	}
}

// start builds the binary before entering the testbed's network namespace, which has no external connectivity.
func start() error {
	if err := testbed.Main(false); err != nil {
		return err
	}
	if len(os.Args) != 2 || !slices.Contains(released.All(), os.Args[1]) {
		return fmt.Errorf("specify the release: one of %s", strings.Join(released.All(), ", "))
	}
	commit := os.Args[1]
	ctx, cancel := testbed.SignalContext()
	defer cancel()
	binary, err := released.Binary(ctx, "bin", commit)
	if err != nil {
		return err
	}
	if err := testbed.Main(true); err != nil {
		return err
	}
	return run(ctx, commit, binary)
}

func run(ctx context.Context, commit, binary string) error {
	dir, err := os.MkdirTemp("", "released-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	o := testbed.Options{
		Dir: dir, Drover: binary, Servers: 1, Clients: 1, ServersOnly: true, Driver: testbed.DriverContainerd,
		Open: commit == released.Level2,
	}
	return testbed.With(ctx, o, time.Minute, func(bed *testbed.Testbed) error {
		m := maker{ctx: ctx, commit: commit, dir: dir, staging: filepath.Join(dir, "kept"),
			server: bed.Nodes[0], client: bed.Nodes[1]}
		return m.make()
	})
}

// maker drives a small cluster of released agents.
type maker struct {
	ctx            context.Context
	commit         string
	dir, staging   string // staging becomes the archive
	server, client *testbed.Node
}

func (m *maker) make() error {
	staging, fill := m.staging, m.fillSecure
	if m.commit == released.Level2 {
		fill = m.fill
	}
	// Use the machine's view, which includes the tasks' secrets directories. Those are mounts.
	data := func(n *testbed.Node) string { return n.Path(filepath.Join(n.Dir, "data")) }
	for _, step := range []func() error{
		func() error { return os.Mkdir(staging, 0o755) },
		fill,
		func() error { return m.server.KillAgent(m.ctx) }, // right after the last write, which is then only in raft.wal
		func() error { return m.client.KillAgent(m.ctx) },
		func() error { return copyDataDir(data(m.server), filepath.Join(staging, "server")) },
		func() error { return copyDataDir(data(m.client), filepath.Join(staging, "client")) },
		m.server.StartAgent,
		func() error { return m.record(staging) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return pack(staging, filepath.Join(testdata, m.commit+".tar.gz"))
}

// drover runs a command of the released binary. The given exit codes are not errors.
func (m *maker) drover(line string, codes ...int) error {
	fmt.Println("$ drover", line)
	args := strings.Fields(strings.ReplaceAll(line, "JOBS", filepath.Join(testdata, "jobs")))
	out, err := m.server.Drover(m.ctx, args...)
	fmt.Print(out)
	if exit := (interface{ ExitCode() int })(nil); errors.As(err, &exit) {
		for _, code := range codes {
			if exit.ExitCode() == code {
				return nil
			}
		}
	}
	return err
}

// fill creates objects of every kind in the cluster.
func (m *maker) fill() error {
	hello, err := image.Build("bin/hello", image.Config{})
	if err != nil {
		return err
	}
	if err := image.WriteTar(hello, filepath.Join(m.dir, "app.tar"), "app:1"); err != nil {
		return err
	}
	for _, line := range []string{
		"image import --copies 1 " + filepath.Join(m.dir, "app.tar"),
		"operator scheduler set-config --scheduler-algorithm spread --memory-oversubscription",
		"node pool apply JOBS/gpu.pool.hcl",
		"job run JOBS/web.hcl",
		"job run JOBS/box.hcl",
		"job run JOBS/sum.hcl",
		"job run JOBS/train.hcl",
		"job wait --for running box",
		// A restored backup is a snapshot in the data directory.
		"operator snapshot save " + filepath.Join(m.dir, "early.snap"),
		"operator snapshot restore --yes " + filepath.Join(m.dir, "early.snap"),
		"job run -var version=2 JOBS/web.hcl",
		"job run -var version=3 JOBS/web.hcl",
		"job scale web front 2",
		"job wait --for running web",
	} {
		if err := m.drover(line, 1, 2); err != nil {
			return err
		}
	}
	for _, id := range []string{"halted", "forgotten", "late"} {
		if err := m.runSleepJob(id); err != nil {
			return err
		}
		if id == "late" {
			return nil // the last write
		}
		if err := m.drover("job wait --for running " + id); err != nil {
			return err
		}
		stop := map[string]string{"halted": "job stop halted", "forgotten": "job stop -purge forgotten"}[id]
		if err := m.drover(stop); err != nil {
			return err
		}
	}
	return nil
}

// runSleepJob runs a job with a single process.
func (m *maker) runSleepJob(id string) error {
	path := filepath.Join(m.dir, id+".hcl")
	text := fmt.Sprintf(`job %q {
  group "g" {
    task "t" {
      driver = "exec"
      config {
        command = "/bin/sleep"
        args    = ["1000000"]
      }
      resources {
        cpu    = 10
        memory = 16
      }
    }
  }
}
`, id)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		return err
	}
	return m.drover("job run --detach " + path)
}

// record saves the released server's responses and a backup. It must finish before the server detects that the node is
// down.
func (m *maker) record(staging string) error {
	responses := map[string]json.RawMessage{}
	fetch := func(path string) (err error) {
		responses[path], err = released.Get(m.ctx, m.server.API, path)
		return err
	}
	for _, path := range released.Paths(m.commit) {
		_, err := waitfor.Poll(m.ctx, time.Minute, time.Millisecond, func(context.Context) error { return fetch(path) })
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	if err := m.drover("operator snapshot save " + filepath.Join(staging, "backup.snap")); err != nil {
		return err
	}
	before := string(responses[released.StatePath])
	if err := fetch(released.StatePath); err != nil {
		return err
	}
	if after := string(responses[released.StatePath]); after != before {
		return fmt.Errorf("the state changed while it was recorded; try again:\n%s\n%s", before, after)
	}
	text, err := json.MarshalIndent(responses, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(staging, "answers.json"), text, 0o600)
}

// copyDataDir copies the directories and regular files of a data directory, except those of containerd.
func copyDataDir(from, to string) error {
	return filepath.WalkDir(from, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		switch {
		case e.IsDir() && e.Name() == "containerd":
			return filepath.SkipDir
		case e.IsDir():
			return os.MkdirAll(filepath.Join(to, rel), 0o755)
		case !e.Type().IsRegular():
			return nil
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(to, rel), data, info.Mode().Perm())
	})
}

// pack writes a directory as a compressed archive.
func pack(dir, path string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	zip, err := gzip.NewWriterLevel(f, gzip.BestCompression)
	if err != nil {
		return err
	}
	w := tar.NewWriter(zip)
	err = w.AddFS(os.DirFS(dir))
	return errors.Join(err, w.Close(), zip.Close(), f.Close())
}
