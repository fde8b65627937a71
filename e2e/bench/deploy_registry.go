package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/e2e/released"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	registryNodes = 5
	// The images have this much random data in addition to the program.
	smallImageMB, largeImageMB = 20, 200
	slowRegistryMBPerSecond    = 10
)

// registryBench measures deployments from a registry, once for each binary.
type registryBench struct {
	*bench
	registry *testbed.Registry
	via      *testbed.Node
}

// measureRegistry measures this version and, with baseline, the last release.
func (b *bench) measureRegistry(ctx context.Context, baseline bool) error {
	if err := b.measureRegistryWith(ctx, b.drover, "", atMost); err != nil || !baseline {
		return err
	}

	binary, err := b.releasedBinary(ctx, released.Level6)
	if err != nil {
		return err
	}
	return b.measureRegistryWith(ctx, binary, ", "+released.Level6, "")
}

func (b *bench) measureRegistryWith(ctx context.Context, binary, label, direction string) error {
	dir, err := os.MkdirTemp(b.dir, "")
	if err != nil {
		return err
	}
	m := &registryBench{bench: b, registry: &testbed.Registry{Dir: dir}}
	o := testbed.Options{Dir: dir, Drover: binary, Servers: 1, Clients: registryNodes - 1,
		Driver: testbed.DriverContainerd, ConfigFor: m.registry.AgentConfig}

	sent := b.newTarget("registry traffic ÷ image, five nodes"+label, "times", direction, 1.2)
	small := b.newResult(fmt.Sprintf("downtime with a volume, %d MB%s", smallImageMB, label), "s")
	large := b.newResult(fmt.Sprintf("downtime with a volume, %d MB%s", largeImageMB, label), "s")
	growth := b.newTarget("downtime that the larger image adds"+label, "s", direction, 1)

	return testbed.With(ctx, o, stallTimeout, func(bed *testbed.Testbed) error {
		m.via = bed.Nodes[0]
		err := m.registry.Start(ctx)
		defer m.registry.Stop()
		if err != nil {
			return err
		}
		if err := m.rollOut(ctx, sent); err != nil {
			return err
		}

		m.registry.BytesPerSecond.Store(slowRegistryMBPerSecond * 1e6)
		err = errors.Join(m.update(ctx, 0, &result{}), m.update(ctx, smallImageMB, small),
			m.update(ctx, largeImageMB, large))
		if err == nil {
			growth.add(large.value() - small.value())
		}
		return err
	})
}

// rollOut starts a large image on all nodes at once.
func (m *registryBench) rollOut(ctx context.Context, sent *result) error {
	image, size, err := m.registry.Push(ctx, m.hello, "everywhere:1", "1", largeImageMB*1e6)
	if err != nil {
		return err
	}

	job := testbed.Job{ID: "everywhere", Count: registryNodes, Image: image, CPU: 10, MemoryMB: 32,
		Network: testbed.HTTPPort, Job: "constraint { distinct_hosts = true }"}
	file := filepath.Join(m.dir, "everywhere.nomad.hcl")
	if err := errors.Join(os.WriteFile(file, []byte(job.String()), 0o644), m.via.Do(ctx, "run", file)); err != nil {
		return err
	}
	sent.add(float64(m.registry.Sent.Load()) / float64(size))
	return nil
}

// update deploys a new image to a job with a volume, and records the longest time between two responses.
func (m *registryBench) update(ctx context.Context, sizeMB int, downtime *result) error {
	version := fmt.Sprint(sizeMB)
	image, _, err := m.registry.Push(ctx, m.hello, "notes:"+version, version, sizeMB*1e6)
	if err != nil {
		return err
	}

	deployed := make(chan error, 1)
	go func() { // ends with ctx
		deployed <- m.via.Do(ctx, "deploy", image, "--port", "8080", "--host", pageHost, "--tls", "off",
			"--volume", "/data", "--volume-size", "64MiB")
	}()

	var longest time.Duration
	last := time.Now()
	_, err = waitfor.Poll(ctx, 3*time.Minute, 20*time.Millisecond, func(ctx context.Context) error {
		reply, err := testbed.Get(ctx, m.via.IP.String(), pageHost)
		if err != nil {
			return err
		}

		longest, last = max(longest, time.Since(last)), time.Now()
		if reply.Version != version {
			return fmt.Errorf("version %s responds, want %s", reply.Version, version)
		}
		return nil
	})
	downtime.add(longest.Seconds())
	return errors.Join(err, <-deployed)
}
