package compose

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// A conversion for `drover apply` lists the inputs that it has read, so that the cluster can keep them. Where a
// checkout lacks one, it uses the kept one. That has a reference for each secret, which is converted like the secret.

// Tracking tells whether Git shares a file with the other checkouts.
type Tracking int

// The values of Tracking.
const (
	Tracked   Tracking = iota
	Modified           // it is tracked, and differs from the commit
	Untracked          // also if there is no repository
	Ignored
)

type inputKey struct {
	kind state.InputKind
	name string
}

// ledger holds the inputs of one conversion.
type ledger struct {
	dir      string // absolute
	tracking func(path string) Tracking
	noLocal  bool

	kept     map[inputKey]api.Input
	given    map[inputKey]*api.Input
	usedKept map[inputKey]bool
}

func (in Input) newLedger() ledger {
	dir, _ := filepath.Abs(in.Dir) // loading reports the error
	l := ledger{
		dir: dir, tracking: in.Tracking, noLocal: in.NoLocal, kept: map[inputKey]api.Input{},
		given: map[inputKey]*api.Input{}, usedKept: map[inputKey]bool{},
	}
	if l.tracking == nil {
		l.tracking = func(string) Tracking { return Tracked }
	}

	for _, k := range in.Kept {
		if !k.Absent {
			l.kept[inputKey{k.Kind, k.Name}] = k
		}
	}
	return l
}

// nameOf returns the name of a file in the record, which is the same in all checkouts.
func (v *variables) nameOf(file string) string {
	abs, _ := filepath.Abs(file) // it has succeeded for the project's directory
	if rel, err := filepath.Rel(v.dir, abs); err == nil && filepath.IsLocal(rel) {
		return filepath.ToSlash(rel)
	}
	return cmp.Or(v.paths[filepath.ToSlash(abs)], filepath.ToSlash(abs))
}

// lacks reports whether a file is missing, or counts as missing.
func (l ledger) lacks(file string) bool {
	_, err := os.Stat(file)
	return os.IsNotExist(err) || (l.noLocal && l.tracking(file) != Tracked)
}

// addFile records a file that was read. text is that of a Compose file or an encrypted one, and otherwise nil.
func (v *variables) addFile(kind state.InputKind, file string, text []byte, items map[string]string) {
	in := &api.Input{Input: state.Input{Kind: kind, Name: v.nameOf(file)}, Items: map[string]string{}}
	if text != nil {
		in.Digest = textDigest(text)
	}
	v.locate(in, file)

	for name, value := range items {
		in.Items[name] = v.reveal(value)
	}
	v.given[inputKey{kind, in.Name}] = in
}

// locate records whether the other checkouts have the file of an input.
func (l ledger) locate(in *api.Input, file string) {
	// Secrets are often typed into a committed example. An edit of an encrypted or a Compose file awaits its commit.
	tracking := l.tracking(file)
	awaitsCommit := tracking == Modified && in.Digest != ""
	in.Local, in.Ignored = tracking != Tracked && !awaitsCommit, tracking == Ignored
}

// addAbsent records that the project refers to an input that has no value.
func (l ledger) addAbsent(kind state.InputKind, name string, local bool) {
	l.given[inputKey{kind, name}] = &api.Input{Input: state.Input{Kind: kind, Name: name, Absent: true, Local: local}}
}

// keptFile returns the stored input for a file, and records that it is used.
func (v *variables) keptFile(kind state.InputKind, file string) (api.Input, bool) {
	key := inputKey{kind, v.nameOf(file)}
	in, found := v.kept[key]
	if found {
		v.usedKept[key] = true
	}
	return in, found
}

// isUnchanged reports whether an encrypted file is the one that was last applied.
func (v *variables) isUnchanged(kind state.InputKind, file Source) bool {
	return v.kept[inputKey{kind, v.nameOf(file.Name)}].Digest == textDigest(file.Text)
}

// textDigest ignores the line ends, in which checkouts differ.
func textDigest(text []byte) string {
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(strings.ReplaceAll(string(text), "\r\n", "\n"))))
}

// inputs returns those that the checkout has, and the names of the kept ones that take the place of others.
func (c *converter) inputs(job []byte) (given []api.Input, kept []string) {
	v := c.variables
	for _, f := range c.in.Files[1:] {
		v.addFile(state.InputCompose, f.Name, f.Text, nil)
	}
	c.useSettings()
	for name, use := range v.uses {
		c.addVariable(name, use, string(job))
	}

	byName := func(a, b inputKey) int { return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.name, b.name)) }
	for _, key := range slices.SortedFunc(maps.Keys(v.given), byName) {
		given = append(given, *v.given[key])
	}
	for _, key := range slices.SortedFunc(maps.Keys(v.usedKept), byName) {
		kept = append(kept, key.name)
	}
	return given, kept
}
