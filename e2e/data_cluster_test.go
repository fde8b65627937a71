package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/postgres"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/volumes/pool"
)

// dataPatience limits each command and wait of the tests that restore data.
const dataPatience = 3 * time.Minute

// dataCluster is a secure cluster with storage pools, and with testdata/data/notes.sh as the image notes:1.
type dataCluster struct {
	*testbed.Testbed
	via *testbed.Node // receives the commands
}

// inDataSuite skips the tests that take too long for CI.
func inDataSuite(t *testing.T) {
	if os.Getenv("DATA_SUITE") != "1" {
		t.Skip("runs in make test-data")
	}
}

func newDataCluster(t *testing.T, servers, workers int) *dataCluster {
	t.Helper()
	tier.Slow(t, "uses loop devices")
	if _, err := pool.New(pool.Config{Dir: filepath.Join(t.TempDir(), "pool"), Size: 512 << 20}).Check(); err != nil {
		t.Skip("needs a storage pool: ", err)
	}
	need.Program(t, "busybox")
	need.Program(t, "sqlite3")

	bed := newCluster(t, testbed.Options{Servers: servers, Clients: workers, ServersOnly: workers > 0,
		Driver: testbed.DriverContainerd, Config: postgres.AgentConfig(4096)})
	c := &dataCluster{Testbed: bed, via: bed.Nodes[0]}

	sqlite, err := exec.LookPath("sqlite3")
	must(t, err)
	c.importScript(t, "notes", image.Config{Env: []string{"PATH=/bin:" + filepath.Dir(sqlite), "SCHEMA=1"}}, sqlite)
	return c
}

// importScript imports the image NAME:1, which runs testdata/data/NAME.sh with BusyBox and some files of the host.
func (c *dataCluster) importScript(t *testing.T, name string, config image.Config, hostPaths ...string) {
	t.Helper()
	script, err := os.ReadFile("testdata/data/" + name + ".sh")
	must(t, err)
	config.Entrypoint, config.Cmd = []string{}, []string{"sh", "/run.sh"}
	config.Files = map[string]string{
		"/run.sh": string(script), "/etc/passwd": "root:x:0:0::/root:/bin/sh\npostgres:x:999:999::/tmp:/bin/sh\n",
	}
	config.Links = map[string]string{}
	for applet := range strings.FieldsSeq("sh cat chmod grep httpd mkdir sleep sync") {
		config.Links["/bin/"+applet] = "busybox"
	}

	busybox, err := exec.LookPath("busybox")
	must(t, err)
	img, err := image.Build(busybox, config)
	must(t, err)
	img, err = image.AddHostFiles(img, hostPaths...)
	must(t, err)

	file := filepath.Join(t.TempDir(), name+".tar")
	must(t, image.WriteTar(img, file, name+":1"))
	c.run(t, "image", "import", file)
}

// try runs the CLI, and returns its output and an error that includes it.
func (c *dataCluster) try(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, dataPatience)
	defer cancel()

	out, err := c.via.Drover(ctx, args...)
	if err != nil {
		err = fmt.Errorf("drover %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return out, err
}

func (c *dataCluster) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.try(t.Context(), args...)
	must(t, err)
	return out
}

// fails runs a command that must exit with 1, and returns its output.
func (c *dataCluster) fails(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.try(t.Context(), args...)
	if err == nil || !strings.Contains(err.Error(), ": exit status 1\n") {
		t.Fatalf("drover %s: got %v, want exit code 1\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// printed returns the job file that `drover deploy` would run, without the warnings that precede it.
func (c *dataCluster) printed(t *testing.T, args ...string) string {
	t.Helper()
	out := c.run(t, append([]string{"deploy", "--print"}, args...)...)
	return out[strings.Index(out, "// Written"):]
}

func (c *dataCluster) await(t *testing.T, what string, check func(context.Context) error) {
	t.Helper()
	eventually(t, dataPatience/4, what, check)
}

// listSnapshots returns the names of a volume's snapshots that have a prefix, newest first.
func (c *dataCluster) listSnapshots(ctx context.Context, volume, prefix string) (names []string, err error) {
	list, err := c.via.API.VolumeSnapshots(ctx, volume, api.QueryOptions{})
	if err != nil {
		return nil, err
	}

	for _, s := range list.Snapshots {
		if strings.HasPrefix(s.Name, prefix) {
			names = append(names, s.Name)
		}
	}
	return names, nil
}

// wantSnapshots waits until a volume has a number of snapshots with a prefix, and returns their names.
func (c *dataCluster) wantSnapshots(t *testing.T, volume, prefix string, want int) (names []string) {
	t.Helper()
	c.await(t, "list the snapshots of "+volume, func(ctx context.Context) (err error) {
		if names, err = c.listSnapshots(ctx, volume, prefix); err == nil && len(names) != want {
			err = fmt.Errorf("got %q, want %d with the prefix %q", names, want, prefix)
		}
		return err
	})
	return names
}

// primary returns the machine that has a volume.
func (c *dataCluster) primary(t *testing.T, volume string) *testbed.Node {
	t.Helper()
	v, _, err := c.via.API.Volume(t.Context(), volume, api.QueryOptions{})
	must(t, err)
	return c.Node(v.NodeName)
}

// identity returns the version and the running allocations of a job, which stay the same while nothing changes it.
func (c *dataCluster) identity(t *testing.T, job string) string {
	t.Helper()
	j, _, err := c.via.API.Job(t.Context(), job, api.QueryOptions{})
	must(t, err)
	allocs, err := allocations(t.Context(), c.via, job)
	must(t, err)

	text := fmt.Sprint("version ", j.Version)
	for _, a := range testbed.Live(allocs) {
		text += " " + a.ID
	}
	return text
}

// notesApp is a job that runs the image notes:1 at the host name JOB.internal, with the volume JOB-data.
type notesApp struct {
	*dataCluster
	job, volume string
}

func (c *dataCluster) notes(job string) notesApp { return notesApp{c, job, job + "-data"} }

// create deploys the first version, with further flags of `drover deploy`.
func (n notesApp) create(t *testing.T, flags ...string) {
	t.Helper()
	file := n.printed(t, append([]string{"notes:1", "--name", n.job, "--port", "8080", "--host", n.job + ".internal",
		"--volume", "/data", "--volume-size", "32MiB", "--cpu", "20"}, flags...)...)
	file = strings.Replace(file, `min_healthy_time = "5s"`, `min_healthy_time = "1s"`, 1)
	n.run(t, "job", "run", jobFile(t, file))
}

// post runs SQL in the application, and returns the rows once it has committed.
func (n notesApp) post(ctx context.Context, sql string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	running := n.RunningNodes()
	url := fmt.Sprintf("http://%s/cgi-bin/sql", running[len(running)-1].IP) // the workers come last
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(sql))
	if err != nil {
		return "", err
	}
	req.Host, req.Close = n.job+".internal", true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	rows, committed := strings.CutPrefix(string(body), "ok ")
	if err == nil && !committed {
		err = fmt.Errorf("%s: %s: %s", sql, resp.Status, body)
	}
	return rows, err
}

// write stores a note in a column, as soon as a version with that column serves.
func (n notesApp) write(t *testing.T, column, note string) {
	t.Helper()
	n.await(t, "write "+note, func(ctx context.Context) error {
		_, err := n.post(ctx, fmt.Sprintf("INSERT INTO notes (%s) VALUES ('%s')", column, note))
		return err
	})
}

// read returns the distinct notes in a column, as soon as a version with that column serves.
func (n notesApp) read(t *testing.T, column string) (notes []string) {
	t.Helper()
	n.await(t, "read the column "+column, func(ctx context.Context) error {
		rows, err := n.post(ctx, "SELECT DISTINCT "+column+" FROM notes")
		notes = strings.Fields(rows)
		return err
	})
	return notes
}

// exported returns the notes in an export of the volume, as the host's SQLite reads them.
func (n notesApp) exported(t *testing.T, flags ...string) []string {
	t.Helper()
	dir := t.TempDir()
	n.run(t, append([]string{"volume", "export", n.volume, dir + "/data.tar"}, flags...)...)

	const script = `cd "$0" && tar -xf data.tar && sqlite3 notes.db 'SELECT DISTINCT * FROM notes'`
	out, err := exec.CommandContext(t.Context(), "sh", "-c", script, dir).CombinedOutput()
	if err != nil {
		t.Fatalf("read the export: %v\n%s", err, out)
	}
	return strings.Fields(string(out))
}

// keepWriting stores notes until stop is called, which returns those that the application has acknowledged.
func (n notesApp) keepWriting(t *testing.T) (stop func() []string) {
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	var acknowledged []string
	writer.Go(func() {
		for i := 0; pause.For(ctx, 20*time.Millisecond) == nil; i++ {
			note := fmt.Sprint("note-", i)
			if _, err := n.post(ctx, "INSERT INTO notes VALUES ('"+note+"')"); err == nil {
				acknowledged = append(acknowledged, note)
			}
		}
	})

	stop = func() []string {
		cancel()
		writer.Wait()
		return acknowledged
	}
	t.Cleanup(func() { stop() })
	return stop
}

func wantNotes(t *testing.T, where string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("%s has the notes %q, want %q", where, got, want)
	}
}
