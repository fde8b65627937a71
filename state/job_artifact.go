package state

import (
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/drover-io/drover/state/sources"
)

// Artifact modes, which determine how the destination is interpreted.
const (
	ArtifactAny  = "any"  // detect the type; the destination is a directory
	ArtifactFile = "file" // a single file; the destination is its path
	ArtifactDir  = "dir"  // an unpacked archive or a repository; the destination is a directory
)

// Artifact is a file, an archive or a repository that the node fetches before the task first starts.
type Artifact struct {
	GetterSource   string            `diff:"source,label,quoted"` // see package sources
	GetterOptions  map[string]string `json:",omitempty" diff:"options"`
	GetterHeaders  map[string]string `json:",omitempty" diff:"headers"`  // sent with HTTP requests to the source
	GetterMode     string            `diff:"mode"`                       // one of the Artifact constants
	GetterInsecure bool              `json:",omitempty" diff:"insecure"` // skip TLS certificate verification
	RelativeDest   string            `diff:"destination"`                // see TaskDir, and TaskPath for ArtifactFile
	Chown          bool              `json:",omitempty"`                 // make the task's user the owner
}

const maxArtifacts = 100

// Place parses the artifact's destination, like TaskPath or TaskDir depending on the mode.
func (a *Artifact) Place(written string) (dir, rest string, err error) {
	if a.GetterMode != ArtifactFile {
		if written != "" && (path.Clean(written) == "." || path.Clean(written) == "/") {
			return "", "", nil // the task directory itself
		}
		return TaskDir(written)
	}
	if dir, rest, err = TaskPath(written); err != nil {
		err = fmt.Errorf(`%w; with mode = "file" the destination is the file's path, such as local/app`, err)
	}
	return dir, rest, err
}

func (v validation) artifacts(all []Artifact) {
	v.atMost("artifact", len(all), maxArtifacts)
	for i := range all[:min(len(all), maxArtifacts)] {
		a, at := &all[i], fmt.Sprintf("artifact[%d]", i)
		if !slices.Contains([]string{ArtifactAny, ArtifactFile, ArtifactDir}, a.GetterMode) {
			v.errorf(at+".mode", "must be %q, %q or %q, got %q", ArtifactAny, ArtifactFile, ArtifactDir, a.GetterMode)
		}
		if _, _, err := a.Place(a.RelativeDest); err != nil {
			v.errorf(at+".destination", "%v", err)
		}
		if err := sources.Check(a.GetterSource, nil); err != nil {
			v.errorf(at+".source", "%v", err)
		} else if err := sources.Check(a.GetterSource, a.GetterOptions); err != nil {
			v.errorf(at+".options", "%v", err)
		}
		for _, name := range slices.Sorted(maps.Keys(a.GetterHeaders)) {
			if !validHeaderName(name) {
				v.errorf(at+".headers", "%q is not a valid header name", truncate(name, maxNameBytes))
			}
		}
	}
}

// validHeaderName reports whether name is a token as defined by RFC 9110.
func validHeaderName(name string) bool {
	for _, r := range name {
		if r <= ' ' || r >= 0x7f || slices.Contains([]rune("\"(),/:;<=>?@[\\]{}"), r) {
			return false
		}
	}
	return name != ""
}

// hasArtifacts reports whether a group needs level 3 for its artifacts.
func (g *TaskGroup) hasArtifacts() bool {
	return slices.ContainsFunc(g.Tasks, func(t Task) bool { return len(t.Artifacts) > 0 })
}
