package csinode

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/runtime"
)

// volume records what may be staged and published for one volume. It suffices to undo both without the servers.
type volume struct {
	Name       string // see volumeName
	Plugin     pluginKey
	ExternalID string
	BootID     string // boot in which the plugin was last asked to stage or publish it
	Staged     bool   // NodeStageVolume has succeeded, or may have
	ExpandedTo int64  // size for which NodeExpandVolume needs no further call

	ExpandError string `json:",omitempty"` // why the last NodeExpandVolume failed

	Targets map[string]target // by allocation ID
}

// target records the use of a volume by one allocation.
type target struct {
	Use       runtime.VolumeUse
	Published bool // NodePublishVolume has succeeded, or may have
	Verified  bool // the mount was seen in this boot
	Broken    bool // running tasks may have a mount that no longer works

	// Abandoned means that the allocation has ended without waiting for the plugin to undo its calls.
	Abandoned bool `json:",omitempty"`
}

// volumeName returns a file name that is unique for a volume, and short enough for paths to stay within the 128 bytes
// that every plugin accepts. key contains the volume's namespace.
func volumeName(key, uid string) string {
	readable := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' {
			return r
		}
		return '_'
	}, key)
	sum := sha256.Sum256([]byte(key + "\x00" + uid))
	return fmt.Sprintf("%.32s-%x", readable, sum[:10])
}

// The following paths are relative to the plugin's directory. Each mount has a parent of its own, in which some plugins
// keep files.

func (v *volume) stagingPath() string { return filepath.Join("staging", v.Name, "mount") }

func (v *volume) targetPath(allocID string) string {
	return filepath.Join("per-alloc", allocID, v.Name, "mount")
}

func (v *volume) clone() *volume {
	c := *v
	c.Targets = map[string]target{}
	maps.Copy(c.Targets, v.Targets)
	return &c
}

func (v *volume) update(allocID string, f func(*target)) {
	t := v.Targets[allocID]
	f(&t)
	v.Targets[allocID] = t
}

// hasOther reports whether the target of another allocation matches.
func (v *volume) hasOther(allocID string, match func(target) bool) bool {
	for id, t := range v.Targets {
		if id != allocID && match(t) {
			return true
		}
	}
	return false
}

func (m *Manager) recordsDir() string { return filepath.Join(m.cfg.Dir, "volumes") }

func (m *Manager) load() error {
	entries, err := os.ReadDir(m.recordsDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		name, isRecord := strings.CutSuffix(e.Name(), ".json")
		if !isRecord {
			continue
		}
		data, err := os.ReadFile(filepath.Join(m.recordsDir(), e.Name()))
		if err != nil {
			return err
		}
		var v volume
		if err := json.Unmarshal(data, &v); err != nil || v.Name != name {
			m.log.Error("ignoring a damaged record; the volume may stay mounted until the node reboots",
				"file", filepath.Join(m.recordsDir(), e.Name()), "error", err)
			continue
		}
		if v.BootID != m.cfg.BootID {
			v.ExpandedTo = 0
			for id := range v.Targets {
				v.update(id, func(t *target) { t.Verified, t.Broken = false, false })
			}
		}
		m.volumes[name] = &v
	}
	return err
}

// save stores a record, or removes one without targets. The change applies in memory even if the disk fails.
func (m *Manager) save(v *volume) error {
	m.mu.Lock()
	if len(v.Targets) == 0 {
		delete(m.volumes, v.Name)
		delete(m.stats, v.Name)
	} else {
		m.volumes[v.Name] = v.clone()
	}
	m.mu.Unlock()
	file := filepath.Join(m.recordsDir(), v.Name+".json")
	if len(v.Targets) == 0 {
		if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	data, err := json.Marshal(v)
	if err == nil {
		err = os.MkdirAll(m.recordsDir(), 0o700)
	}
	if err == nil {
		err = atomicfile.Write(file, data, atomicfile.Options{Sync: true})
	}
	if err != nil {
		return fmt.Errorf("record the mount: %w", err)
	}
	return nil
}

// saveBestEffort stores a change whose loss only causes a call to be repeated.
func (m *Manager) saveBestEffort(v *volume) {
	if err := m.save(v); err != nil {
		m.log.Warn("cannot update a volume's record", "volume", v.Name, "error", err)
	}
}

// find returns the records that satisfy match.
func (m *Manager) find(match func(*volume) bool) (found []*volume) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range m.volumes {
		if match(v) {
			found = append(found, v)
		}
	}
	return found
}

// recordsOf returns the records of a use. There are two if its volume was replaced by another of the same name.
func (m *Manager) recordsOf(use runtime.VolumeUse) []*volume {
	return m.find(func(v *volume) bool {
		t, ok := v.Targets[use.AllocID]
		return ok && !t.Abandoned && t.Use.Key == use.Key
	})
}

// Uses implements runtime.VolumeBackend.
func (m *Manager) Uses() (uses []runtime.VolumeUse) {
	for _, v := range m.find(func(*volume) bool { return true }) {
		for _, t := range v.Targets {
			if !t.Abandoned {
				uses = append(uses, t.Use)
			}
		}
	}
	return uses
}

// Consumers implements runtime.PluginHost.
func (m *Manager) Consumers(p runtime.PluginTask) (allocIDs []string) {
	for _, v := range m.find(func(v *volume) bool { return v.Plugin == keyOf(p) }) {
		for id, t := range v.Targets {
			if !t.Abandoned {
				allocIDs = append(allocIDs, id)
			}
		}
	}
	return allocIDs
}
