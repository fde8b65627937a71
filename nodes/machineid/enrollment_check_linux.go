package machineid

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Files in a data directory.
const (
	nodeIDFile = "node-id"
	nodeFile   = "node.json"
	keysFile   = "trust.json"
)

// contents describes the node in a data directory.
type contents struct {
	nodeID      string // "" if it cannot be read
	hasIdentity bool
	hasKeys     bool
	mount       Mount // the one that contains the directory
}

func (r *Enrollment) canStartFrom(found contents) bool {
	return found.hasKeys || (found.hasIdentity && !r.Secure)
}

// isIn reports whether a directory has the recorded node, or a copy of it.
func (r *Enrollment) isIn(found contents) bool {
	return r.canStartFrom(found) && found.nodeID == r.NodeID
}

// readContents counts a file that cannot be accessed as present, so that the agent starts and reports the error.
func readContents(dataDir string) contents {
	has := func(name string) bool {
		_, err := os.Stat(filepath.Join(dataDir, name))
		return !isAbsent(err)
	}

	id, _ := os.ReadFile(filepath.Join(dataDir, nodeIDFile)) // the agent recovers a missing ID
	return contents{
		nodeID: strings.TrimSpace(string(id)), hasIdentity: has(nodeIDFile) || has(nodeFile), hasKeys: has(keysFile),
	}
}

// Missing describes what an agent lacks to start as the recorded node.
type Missing struct {
	Reason string // one clause
	Advice string // complete sentences
}

// Error returns the reason, and the advice on a second line.
func (m *Missing) Error() string { return m.Reason + "\n  " + m.Advice }

// Check returns nil if an agent may start with the data directory. mayBootstrap specifies whether that agent could
// create a cluster if the directory were empty.
func (f EnrollmentFile) Check(mayBootstrap bool) *Missing {
	r := f.load()
	if r == nil {
		return nil
	}

	found := readContents(f.dataDir) // first, because it triggers an automount
	mounts, err := readMounts()
	unmounted := err == nil && r.Mount.isMissingFrom(mounts)
	if current, err := mountOf(f.dataDir); err == nil {
		found.mount = current
	}

	reason := r.whyWait(found, unmounted, mayBootstrap)
	if reason == "" {
		return nil
	}
	if r.isIn(found) {
		return &Missing{Reason: reason, Advice: "Mount the node's disk. The copy below the mount point may be out of " +
			"date. If you have moved the current data there, delete " + f.Path + "."}
	}
	return &Missing{Reason: reason, Advice: "Mount the node's disk, or put its files back. If they are lost, run " +
		"`drover join` with a new invitation, or `drover up --restore`. To start as a new machine, delete " +
		f.Path + "."}
}

// whyWait returns why an agent must not start, or "".
func (r *Enrollment) whyWait(found contents, unmounted, mayBootstrap bool) string {
	// Moving a directory to a new disk often leaves a copy below the mount point.
	uncovered := unmounted && strings.HasPrefix(r.Mount.Point+"/", found.mount.Point+"/")
	switch {
	case r.isIn(found) && !uncovered: // it may have moved to another disk
		return ""
	case unmounted: // what is below the mount point is not this node, even if it has keys
		return fmt.Sprintf("the data directory %s of node %s was on a disk at %s, which is not mounted", r.DataDir,
			r.NodeID, r.Mount.Point)
	case r.canStartFrom(found) || r.Left || !mayBootstrap: // an operator has replaced or emptied the directory
		return ""
	case found.hasIdentity:
		return fmt.Sprintf("the data directory %s of node %s lacks the node's keys, %s", r.DataDir, r.NodeID, keysFile)
	}
	return fmt.Sprintf("the data directory %s of node %s is empty or missing", r.DataDir, r.NodeID)
}
