package main

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/gauge"
	"github.com/drover-io/drover/e2e/postgres"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
)

const (
	backupFileMB                 = 10
	smallVolumeMB, largeVolumeMB = 100, 1000
)

// backupBench compares the backups of a worker's pool volume with those of plain restic. Both write to a directory.
type backupBench struct {
	*bench
	server, worker *testbed.Node
	files          string // the directory that plain restic saves
	volume         string // has the same files
}

// backupRun has the results of one backup and its restore.
type backupRun struct {
	backup, restore    float64 // seconds
	serverMB, workerMB float64 // the most anonymous memory of each agent
}

func (b *bench) measureBackups(ctx context.Context) error {
	version, err := exec.CommandContext(ctx, "restic", "version").Output()
	if err != nil {
		return fmt.Errorf("%w; install the package restic", err)
	}
	logf("%s", bytes.TrimSpace(version))

	o := testbed.Options{Dir: filepath.Join(b.dir, "backup"), Drover: b.drover, Servers: 1, Clients: 1,
		Driver: testbed.DriverExec, Config: postgres.AgentConfig(8192)}
	return testbed.With(ctx, o, time.Minute, func(bed *testbed.Testbed) error {
		return (&backupBench{bench: b, server: bed.Nodes[0], worker: bed.Nodes[1]}).measure(ctx)
	})
}

func (b *backupBench) measure(ctx context.Context) error {
	// The server must not get the restored volumes, because their data would take a shorter path.
	if err := b.server.Do(ctx, "node", "eligibility", "--disable", b.server.Name); err != nil {
		return err
	}

	small, _, err := b.compare(ctx, smallVolumeMB)
	if err != nil {
		return err
	}
	large, plain, err := b.compare(ctx, largeVolumeMB)
	if err != nil {
		return err
	}

	times := func(name string, of func(backupRun) float64) {
		took, restic := b.newResult(name+"-1gb", "s"), b.newResult(name+"-1gb-restic", "s")
		ratio := b.newTarget(name+"-to-restic", "times", atMost, 1.3)
		for i := range large {
			took.add(of(large[i]))
			restic.add(of(plain[i]))
			ratio.add(of(large[i]) / of(plain[i]))
		}
	}
	times("backup", func(r backupRun) float64 { return r.backup })
	times("restore", func(r backupRun) float64 { return r.restore })

	memory := func(name string, of func(backupRun) float64) {
		before, after := b.newResult(name+"-100mb", "MB"), b.newResult(name+"-1gb", "MB")
		growth := b.newTarget(name+"-growth", "MB", atMost, 16) // one of restic's packs
		for i := range large {
			before.add(of(small[i]))
			after.add(of(large[i]))
			growth.add(of(large[i]) - of(small[i]))
		}
	}
	memory("backup-server-memory", func(r backupRun) float64 { return r.serverMB })
	memory("backup-worker-memory", func(r backupRun) float64 { return r.workerMB })
	return nil
}

// compare takes all runs for one size.
func (b *backupBench) compare(ctx context.Context, sizeMB int) (drover, plain []backupRun, _ error) {
	if err := b.createVolume(ctx, sizeMB); err != nil {
		return nil, nil, err
	}

	drover, plain = make([]backupRun, b.runs), make([]backupRun, b.runs)
	for i := range b.runs {
		order := []func(dir string) error{
			func(dir string) error { return b.runDrover(ctx, dir, &drover[i]) },
			func(dir string) error { return b.runRestic(ctx, dir, &plain[i]) },
		}
		if i%2 == 1 {
			slices.Reverse(order)
		}

		for _, run := range order {
			dir, err := os.MkdirTemp(b.dir, "run-")
			if err != nil {
				return nil, nil, err
			}
			if err := errors.Join(run(dir), os.RemoveAll(dir)); err != nil {
				return nil, nil, err
			}
		}
		logf("%d MB: backup in %.1f s (restic: %.1f s), restore in %.1f s (restic: %.1f s)", sizeMB,
			drover[i].backup, plain[i].backup, drover[i].restore, plain[i].restore)
	}
	return drover, plain, b.server.Do(ctx, "volume", "delete", "--yes", b.volume)
}

// createVolume writes random files to a directory, and imports them into a new volume.
func (b *backupBench) createVolume(ctx context.Context, sizeMB int) error {
	b.volume = fmt.Sprint("data-", sizeMB)
	b.files = filepath.Join(b.dir, b.volume)
	if err := os.Mkdir(b.files, 0o755); err != nil {
		return err
	}

	data := make([]byte, backupFileMB*1e6)
	for i := range sizeMB / backupFileMB {
		_, _ = rand.Read(data) // never fails
		if err := os.WriteFile(filepath.Join(b.files, fmt.Sprint(i)), data, 0o644); err != nil {
			return err
		}
	}

	if err := b.server.Do(ctx, "volume", "create", b.volume, "--node", b.worker.Name, "--capacity",
		"1280MiB"); err != nil {
		return err
	}

	r, w := io.Pipe()
	defer r.Close()
	go func() { // ends when r is closed
		archive := tar.NewWriter(w)
		w.CloseWithError(errors.Join(archive.AddFS(os.DirFS(b.files)), archive.Close()))
	}()
	_, err := b.worker.API.ImportVolume(ctx, b.volume, r, api.WriteOptions{})
	return err
}

// runDrover takes the first backup at an empty location, and restores it as a new volume.
func (b *backupBench) runDrover(ctx context.Context, location string, r *backupRun) error {
	if err := b.server.Do(ctx, "backup", "configure", location, "--every", "0"); err != nil {
		return err
	}

	restored := filepath.Base(location)
	sampling, stop := context.WithCancel(ctx)
	var g errgroup.Group
	g.Go(func() error { return trackMemory(sampling, b.server, "up", &r.serverMB) })
	g.Go(func() error { return trackMemory(sampling, b.worker, "join", &r.workerMB) })
	err := b.timeCold(&r.backup, func() error { return b.server.Do(ctx, "backup", "create") })
	if err == nil {
		err = b.timeCold(&r.restore, func() error {
			return b.server.Do(ctx, "backup", "restore", "--volume", b.volume, "--as", restored)
		})
	}
	stop()
	if err := errors.Join(err, g.Wait()); err != nil {
		return err
	}

	return errors.Join(b.checkVolume(ctx, restored), b.server.Do(ctx, "volume", "delete", "--yes", restored))
}

// runRestic does the same with plain restic. As with Drover, the first backup includes creating the repository.
func (b *backupBench) runRestic(ctx context.Context, dir string, r *backupRun) error {
	restic := func(args ...string) error {
		cmd := exec.CommandContext(ctx, "restic", args...)
		cmd.Dir = b.files
		cmd.Env = []string{"RESTIC_REPOSITORY=" + filepath.Join(dir, "repository"), "RESTIC_PASSWORD=bench",
			"RESTIC_CACHE_DIR=" + filepath.Join(dir, "cache"), "TMPDIR=" + dir}
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("restic %s: %w\n%s", args[0], err, out)
		}
		return nil
	}

	backUp := func() error { return errors.Join(restic("init"), restic("backup", ".")) }
	if err := b.timeCold(&r.backup, backUp); err != nil {
		return err
	}
	return b.timeCold(&r.restore, func() error {
		return restic("restore", "latest", "--target", filepath.Join(dir, "restored"))
	})
}

// timeCold measures f from data that is not in the page cache until its result is on disk.
func (b *backupBench) timeCold(seconds *float64, f func() error) error {
	disk, err := os.Open(b.dir)
	if err != nil {
		return err
	}
	defer disk.Close()
	if err := errors.Join(unix.Syncfs(int(disk.Fd())), filepath.WalkDir(b.dir, evict)); err != nil {
		return err
	}

	start := time.Now()
	err = errors.Join(f(), unix.Syncfs(int(disk.Fd())))
	*seconds = time.Since(start).Seconds()
	return err
}

// evict removes a file from the page cache.
func evict(path string, d fs.DirEntry, err error) error {
	if err == nil && d.Type().IsRegular() {
		var f *os.File
		if f, err = os.Open(path); err == nil {
			err = errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
		}
	}
	if errors.Is(err, fs.ErrNotExist) { // an agent has deleted it
		return nil
	}
	return err
}

// trackMemory records the most memory of the agent that runs as `drover COMMAND`, until ctx ends.
func trackMemory(ctx context.Context, n *testbed.Node, command string, mostMB *float64) error {
	agent, err := n.Daemon(command)
	for err == nil && pause.For(ctx, 200*time.Millisecond) == nil {
		var m gauge.Memory
		m, err = gauge.ReadMemory(agent.PID)
		*mostMB = max(*mostMB, float64(m.Anonymous)/1e6)
	}
	return err
}

// checkVolume returns an error unless a volume is on the worker and has exactly the original files.
func (b *backupBench) checkVolume(ctx context.Context, name string) error {
	v, _, err := b.server.API.Volume(ctx, name, api.QueryOptions{})
	if err != nil {
		return err
	}
	if v.NodeName != b.worker.Name {
		return fmt.Errorf("the volume was restored on %s, not on the worker", v.NodeName)
	}

	body, err := b.worker.API.ExportVolume(ctx, name, api.VolumeExportRequest{}, api.QueryOptions{})
	if err != nil {
		return err
	}
	defer body.Close()

	missing, err := filepath.Glob(filepath.Join(b.files, "*"))
	for archive := tar.NewReader(body); err == nil; {
		var h *tar.Header
		if h, err = archive.Next(); err != nil || h.Typeflag != tar.TypeReg {
			continue
		}

		path := filepath.Join(b.files, h.Name)
		got, gotErr := io.ReadAll(archive)
		want, wantErr := os.ReadFile(path)
		err = errors.Join(gotErr, wantErr)
		missing = slices.DeleteFunc(missing, func(p string) bool { return p == path && bytes.Equal(got, want) })
	}

	if !errors.Is(err, io.EOF) {
		return fmt.Errorf("read the restored volume: %w", err)
	}
	if len(missing) > 0 {
		return fmt.Errorf("%d files are missing or changed in the restored volume", len(missing))
	}
	return nil
}
