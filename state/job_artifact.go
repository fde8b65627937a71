package state

import (
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/internal/sources"
)

// What an artifact is to be at its destination.
const (
	ArtifactAny  = "any"  // what it is: the destination is a directory
	ArtifactFile = "file" // one file: the destination is its path
	ArtifactDir  = "dir"  // an unpacked archive or a repository: the destination is a directory
)

// Artifact is a file, an archive or a repository that the node fetches before the task first starts.
type Artifact struct {
	GetterSource   string            // see package sources
	GetterOptions  map[string]string `json:",omitempty"`
	GetterHeaders  map[string]string `json:",omitempty"` // of HTTP requests to the source's server
	GetterMode     string            // one of the Artifact constants
	GetterInsecure bool              `json:",omitempty"` // any TLS certificate will do
	RelativeDest   string            // see TaskDir, and TaskPath for ArtifactFile
	Chown          bool              `json:",omitempty"` // the task's user owns it
}

const maxArtifacts = 100

// Place reads where the artifact is to go; written is its destination.
func (a *Artifact) Place(written string) (dir, rest string, err error) {
	if a.GetterMode != ArtifactFile {
		return TaskDir(written)
	}
	if dir, rest, err = TaskPath(written); err != nil {
		err = fmt.Errorf(`%w; with mode = "file" it is the file's path, such as local/app`, err)
	}
	return dir, rest, err
}

func (v validation) artifacts(all []Artifact) {
	v.atMost("artifact", len(all), maxArtifacts)
	for i := range all[:min(len(all), maxArtifacts)] {
		a, at := &all[i], fmt.Sprintf("artifact[%d]", i)
		if !slices.Contains([]string{ArtifactAny, ArtifactFile, ArtifactDir}, a.GetterMode) {
			v.refuse(at+".mode", "must be %q, %q or %q, is %q", ArtifactAny, ArtifactFile, ArtifactDir, a.GetterMode)
		}
		if _, _, err := a.Place(a.RelativeDest); err != nil {
			v.refuse(at+".destination", "%v", err)
		}
		if err := sources.Check(a.GetterSource, nil); err != nil {
			v.refuse(at+".source", "%v", err)
		} else if err := sources.Check(a.GetterSource, a.GetterOptions); err != nil {
			v.refuse(at+".options", "%v", err)
		}
		for _, name := range slices.Sorted(maps.Keys(a.GetterHeaders)) {
			if !headerName(name) {
				v.refuse(at+".headers", "%q is not the name of a header", truncate(name, maxNameBytes))
			}
		}
	}
}

// headerName reports whether a name may stand in a request; see RFC 9110, token.
func headerName(name string) bool {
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
