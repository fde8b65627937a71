package soak

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const (
	csiPluginID   = "disk" // also the ID of its job
	csiVolumeName = "journal"
)

// journal is the single writer of a CSI volume, and the plugin that provides it. A fenced writer keeps running, so
// unlike the jobs in the mix it has no budget and no count of processes.
type journal struct {
	plugin, writer *job

	mu      sync.Mutex
	records []string // acknowledged by a writer
}

func csiPluginJob() *job {
	return &job{namespace: api.DefaultNamespace, id: csiPluginID, file: `
type = "system"
group "g" {
  task "plugin" {
    [[.Plugin]]
    csi_plugin {
      id   = "` + csiPluginID + `"
      type = "monolith"
    }
    meta {
      release = "[[.Release]]"
    }
    resources {
      cpu    = 20
      memory = 128
    }
  }
}`}
}

// journalJob prefers another node with each release.
func journalJob() *job {
	return &job{namespace: api.DefaultNamespace, id: "journal", count: 1, file: `
group "g" {
  [[template "service" .]]
  affinity {
    attribute = "${node.unique.name}"
    value     = "[[.SomeNode]]"
    weight    = 100
  }
  volume "data" {
    type        = "csi"
    source      = "` + csiVolumeName + `"
    access_mode = "single-node-writer"
  }
  task "main" {
    [[.Container]]
    [[template "task" .]]
    env {
      [[template "server" .]]
      DATA = "/data"
      SYNC = "true"
    }
    volume_mount {
      volume      = "data"
      destination = "/data"
    }
  }
}`}
}

func (m *model) submitJournal(ctx context.Context) error {
	m.journal.plugin, m.journal.writer = csiPluginJob(), journalJob()
	if err := m.submit(ctx, m.journal.plugin, spec{}); err != nil {
		return fmt.Errorf("run the CSI plugin: %w", err)
	}
	create := api.VolumeCreateRequest{Name: csiVolumeName, Type: state.VolumeTypeCSI, CapacityMinMB: 32,
		AccessModes: []string{"single-node-writer"}, CSI: &api.CSIVolume{PluginID: csiPluginID}}
	if err := m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.CreateVolume(ctx, create, w))
	}); err != nil {
		return fmt.Errorf("create the CSI volume: %w", err)
	}
	return m.submit(ctx, m.journal.writer, spec{})
}

// changeJournal moves the CSI volume's writer, purges it or updates the plugin. A purged writer stays away until its
// next release.
func changeJournal(ctx context.Context, m *model, r *rand.Rand) error {
	j := m.journal.writer
	switch r.IntN(5) {
	case 0:
		if j.stopped {
			return nil
		}
		m.log("job stop --purge %s", j.id)
		return m.stop(ctx, j, true)
	case 1:
		j = m.journal.plugin
	}
	next := spec{Release: m.nextID()}
	m.log("job run %s %+v", j.id, next)
	return m.submit(ctx, j, next)
}

// oneJournalWriter checks I22. Of the processes that run, at most one may be able to write.
func oneJournalWriter(ctx context.Context, m *model) error {
	store := func(p Process) bool {
		record := fmt.Sprintf("%dms", time.Since(m.startTime).Milliseconds())
		if _, err := p.request(ctx, http.MethodPut, "/records/"+record); err != nil {
			return false
		}
		m.journal.mu.Lock()
		defer m.journal.mu.Unlock()
		m.journal.records = append(m.journal.records, record)
		return true
	}
	writers := slices.DeleteFunc(m.processesOf(m.journal.writer), func(p Process) bool { return !store(p) })
	if len(writers) > 1 && store(writers[0]) { // otherwise the volume moved between the two writes
		return fmt.Errorf("I22: the CSI volume has two writers: %s and %s", m.describe(writers[0]),
			m.describe(writers[1]))
	}
	return nil
}

// journalIsAttachedOnce checks I23.
func journalIsAttachedOnce(ctx context.Context, m *model, v *view) error {
	writer := m.journal.writer
	processes := v.processesOf(writer)
	var want []string
	for _, p := range processes {
		if v.statuses[p.ID].Release != fmt.Sprint(writer.spec.Release) {
			return fmt.Errorf("%s does not run release %d", m.describe(p), writer.spec.Release)
		}
		want = append(want, m.nodes[p.Node].name)
	}
	if writer.stopped && len(processes) > 0 || !writer.stopped && len(processes) != 1 {
		return fmt.Errorf("%s (stopped: %t) runs on %v", writer.id, writer.stopped, want)
	}
	if err := errors.Join(m.checkClaims(ctx, want), m.checkAttachments(len(want))); err != nil || writer.stopped {
		return err
	}
	m.journal.mu.Lock()
	acknowledged := slices.Clone(m.journal.records)
	m.journal.mu.Unlock()
	body, err := processes[0].request(ctx, http.MethodGet, "/records")
	stored := slices.Sorted(strings.FieldsSeq(string(body)))
	for _, record := range acknowledged {
		if _, found := slices.BinarySearch(stored, record); !found && err == nil {
			return fmt.Errorf("%s is missing the acknowledged record %s", m.describe(processes[0]), record)
		}
	}
	return err
}

func (m *model) checkClaims(ctx context.Context, nodes []string) error {
	return m.try(ctx, func(ctx context.Context, c *api.Client) error {
		v, _, err := c.Volume(ctx, csiVolumeName, api.QueryOptions{})
		if err == nil && (len(v.CSI.Claims) != len(nodes) || !slices.Equal(v.NodeNames, nodes)) {
			err = fmt.Errorf("the CSI volume is used on %v, but has the claims %+v", nodes, v.CSI.Claims)
		}
		return err
	})
}

// checkAttachments reads the storage system, which also knows whether a call has violated the specification.
func (m *model) checkAttachments(want int) error {
	_, storage := m.cluster.CSIPlugin()
	st, err := storage.State()
	if err != nil {
		return err
	}
	if len(st.Misuse) > 0 || len(st.Volumes) != 1 {
		return fmt.Errorf("the storage system has %d volumes, and was misused by %q", len(st.Volumes), st.Misuse)
	}
	for _, v := range st.Volumes {
		if len(v.Attached) != want {
			return fmt.Errorf("the CSI volume is attached to %v, want %d nodes", slices.Sorted(maps.Keys(v.Attached)),
				want)
		}
	}
	return nil
}
