package machineid

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/drover-io/drover/internal/atomicfile"
)

// EnrollmentDir holds the records of agents that run as root. It is not below /var, which may be on the missing disk,
// and not in the configuration directory, which provisioning tools replace.
const EnrollmentDir = "/etc/drover-nodes"

// Enrollment describes the node that last used a data directory.
type Enrollment struct {
	DataDir string
	NodeID  string
	Secure  bool  // the node has keys
	Left    bool  `json:",omitempty"` // the node has left its cluster, or was removed
	Mount   Mount // the mount that contained the directory
}

// EnrollmentFile is the location of the record of one data directory.
type EnrollmentFile struct {
	Path    string
	dataDir string
}

// EnrollmentFileOf returns the file in dir that holds the record of a data directory.
func EnrollmentFileOf(dir, dataDir string) EnrollmentFile {
	dataDir = filepath.Clean(dataDir)
	sum := sha256.Sum256([]byte(dataDir))
	return EnrollmentFile{Path: filepath.Join(dir, fmt.Sprintf("%x.json", sum[:5])), dataDir: dataDir}
}

// load returns nil if there is no record. A record that cannot be read still shows that there was a node.
func (f EnrollmentFile) load() *Enrollment {
	text, err := os.ReadFile(f.Path)
	if isAbsent(err) {
		return nil
	}

	var r Enrollment
	if json.Unmarshal(text, &r) != nil {
		r = Enrollment{NodeID: "(unknown)"}
	}
	r.DataDir = f.dataDir
	return &r
}

func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// Save records the node that the data directory contains now. left specifies whether that node has left its cluster.
func (f EnrollmentFile) Save(left bool) error {
	mount, err := mountOf(f.dataDir)
	if err != nil {
		return err
	}

	found := readContents(f.dataDir)
	r := Enrollment{DataDir: f.dataDir, NodeID: found.nodeID, Secure: found.hasKeys, Left: left, Mount: mount}
	if old := f.load(); old != nil && *old == r { // the disk may be full
		return nil
	}

	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(f.Path), 0o755); err != nil {
		return err
	}
	if err := atomicfile.Write(f.Path, append(text, '\n'), atomicfile.Options{Perm: 0o644, Sync: true}); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(filepath.Dir(f.Path))) // the directory may be new
}

// Remove deletes the record, and its directory if that has no other records.
func (f EnrollmentFile) Remove() error {
	if err := os.Remove(f.Path); err != nil && !isAbsent(err) {
		return err
	}
	_ = os.Remove(filepath.Dir(f.Path)) // fails unless it is empty
	return nil
}
