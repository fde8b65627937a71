package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"time"
	"uuid"

	"github.com/drover-io/drover/agent/internal/datadir"
	"github.com/drover-io/drover/internal/atomicfile"
)

// Identity holds a node's ID and the state that must survive a restart of the agent.
type Identity struct {
	NodeID    string // UUID
	ClusterID string // "" until the node has joined a cluster
	// Generation and Index are the restore generation and the index of the newest state that this node has applied. The
	// node ignores older state.
	Generation uint64
	Index      uint64
	// Epoch identifies the cluster history to which Generation and Index belong.
	Epoch string `json:",omitempty"`
	// Boot is incremented at each start of the agent. It starts at the node file's creation time in Unix milliseconds,
	// so that a node that lost the file but kept its ID does not count from below its old reports.
	Boot   uint64
	BootID string // kernel boot ID at the agent's last start
	// Region is the name that the cluster stores for its region, or "".
	Region string `json:",omitempty"`

	// Rebooted is set if the host has rebooted since the agent last ran, so no tasks are running.
	Rebooted bool `json:"-"`
	// IDUnknown is set if the ID was just generated. Running tasks may still carry the former ID in their labels.
	IDUnknown bool `json:"-"`
	// Recovered is set if node.json was corrupt or missing, so everything but the ID is new. RecoveredFrom is the path
	// to which a corrupt file was moved.
	Recovered     bool   `json:"-"`
	RecoveredFrom string `json:"-"`
}

// errCorrupt indicates that an identity file has invalid content.
var errCorrupt = errors.New("damaged")

// readIdentity reads the ID file and the node file. It regenerates missing or corrupt data where that is safe.
func (d *DataDir) readIdentity() (Identity, error) {
	nodeID, err := d.readNodeID()
	if err != nil && !errors.Is(err, errCorrupt) && !errors.Is(err, os.ErrNotExist) {
		return Identity{}, err
	}
	id, fileErr := readNodeFile(d.Path(datadir.NodeFile))
	switch {
	case fileErr == nil && (nodeID == "" || nodeID == id.NodeID):
		return id, nil
	case fileErr == nil:
		return Identity{}, fmt.Errorf("%s contains node ID %s, but %s contains %s; correct the file that is wrong",
			d.Path(datadir.NodeIDFile), nodeID, d.Path(datadir.NodeFile), id.NodeID)
	case !errors.Is(fileErr, errCorrupt) && !errors.Is(fileErr, os.ErrNotExist):
		return Identity{}, fileErr
	}
	fresh := Identity{NodeID: nodeID, Boot: uint64(max(time.Now().UnixMilli(), 0))}
	fresh.Recovered = nodeID != "" || errors.Is(fileErr, errCorrupt)
	if nodeID == "" {
		if d.hasLog() {
			// The Raft log belongs to the old ID. The cluster would not recognize this server under a new one.
			return Identity{},
				fmt.Errorf("%s is corrupt or missing, so the node ID that owns the Raft log in %s is unknown: write "+
					"the ID to %s; it is the NodeID in trust.json, and `drover server members` shows it on another "+
					"server",
					d.Path(datadir.NodeFile), d.Path(datadir.LogDir), d.Path(datadir.NodeIDFile))
		}
		fresh.NodeID, fresh.IDUnknown = uuid.New().String(), true
	}
	if errors.Is(fileErr, errCorrupt) {
		if fresh.RecoveredFrom, err = moveAside(d.Path(datadir.NodeFile)); err != nil {
			return Identity{}, err
		}
	}
	return fresh, nil
}

func (d *DataDir) hasLog() bool {
	entries, err := os.ReadDir(d.Path(datadir.LogDir))
	return err == nil && len(entries) > 0
}

// readNodeID reads the ID file.
func (d *DataDir) readNodeID() (string, error) {
	text, err := os.ReadFile(d.Path(datadir.NodeIDFile))
	if err != nil {
		return "", err
	}
	id, err := uuid.Parse(strings.TrimSpace(string(text)))
	if err != nil {
		return "", fmt.Errorf("%s: %w: %w", d.Path(datadir.NodeIDFile), err, errCorrupt)
	}
	return id.String(), nil
}

// encodeNodeFile returns the content of the node file: a line of JSON followed by a line with its checksum.
func encodeNodeFile(id Identity) ([]byte, error) {
	data, err := json.Marshal(id)
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, "%s\n%s\n", data, checksum(data)), nil
}

func checksum(data []byte) string {
	return fmt.Sprintf("crc32c:%08x", crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)))
}

func readNodeFile(path string) (Identity, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Identity{}, err
	}
	data, sum, _ := bytes.Cut(text, []byte("\n"))
	var id Identity
	if strings.TrimSpace(string(sum)) != checksum(data) {
		return Identity{}, fmt.Errorf("%s: checksum mismatch: %w", path, errCorrupt)
	}
	if err := json.Unmarshal(data, &id); err != nil {
		return Identity{}, fmt.Errorf("%s: %w: %w", path, err, errCorrupt)
	}
	if _, err := uuid.Parse(id.NodeID); err != nil {
		return Identity{}, fmt.Errorf("%s: %w: %w", path, err, errCorrupt)
	}
	return id, nil
}

// writeIdentity writes the node file and, if the ID changed, the ID file. A crash between the two writes leaves the
// node file missing or outdated. A missing file is recovered, and an ID only changes by hand or before anything depends
// on it.
func (d *DataDir) writeIdentity(id Identity) error {
	if _, err := uuid.Parse(id.NodeID); err != nil {
		return fmt.Errorf("node ID %q: %w", id.NodeID, err)
	}
	data, err := encodeNodeFile(id)
	if err != nil {
		return err
	}
	if err := d.checkInPlace(); err != nil {
		return err
	}

	old, err := d.readNodeID()
	if err == nil && old != id.NodeID {
		// The ID is changing. Remove the old node file first, so that a crash leaves a recoverable directory instead of
		// two conflicting IDs that an operator must resolve.
		if err := os.Remove(d.Path(datadir.NodeFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	if err != nil || old != id.NodeID {
		if err := atomicfile.Write(d.Path(datadir.NodeIDFile), []byte(id.NodeID+"\n"),
			atomicfile.Options{Sync: true}); err != nil {
			return err
		}
	}
	return atomicfile.Write(d.Path(datadir.NodeFile), data, atomicfile.Options{Sync: true})
}

// overwriteIdentity writes the node file in place, which needs no free space unless the file system is copy-on-write.
// After a torn write the checksum is wrong, and readIdentity recovers the node's ID.
func (d *DataDir) overwriteIdentity(id Identity) error {
	data, err := encodeNodeFile(id)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(d.Path(datadir.NodeFile), os.O_WRONLY, 0)
	if err != nil {
		return err
	}

	if _, err := f.Write(data); err != nil {
		return errors.Join(err, f.Close())
	}
	return errors.Join(f.Truncate(int64(len(data))), f.Sync(), f.Close())
}

// moveAside renames a corrupt file to an unused name and returns that name.
func moveAside(path string) (string, error) {
	for n := 1; ; n++ {
		aside := fmt.Sprintf("%s.corrupt-%d", path, n)
		if _, err := os.Lstat(aside); errors.Is(err, os.ErrNotExist) {
			return aside, os.Rename(path, aside)
		} else if err != nil {
			return "", err
		}
	}
}
