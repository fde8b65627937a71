package arch

import (
	"strings"
	"testing"
)

// The layers of the diagram in ARCHITECTURE.md, from the bottom.
const (
	layerLeaf = iota
	layerState
	layerDomain
	layerSubsystem
	layerUpper
	layerAgent
	layerProgram
)

func layerOf(path string) int {
	in := func(dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }
	switch {
	case in("internal/upper"):
		return layerUpper
	case in("internal/domain"):
		return layerDomain
	case in("internal"):
		return layerLeaf
	case in("state"):
		return layerState
	case in("agent") && !in("agent/config"):
		return layerAgent
	case in("cmd"), in("e2e"), in("examples"):
		return layerProgram
	}
	return layerSubsystem
}

// TestLayers checks that no package imports one from a higher layer.
func TestLayers(t *testing.T) {
	for _, p := range list(t) {
		path := strings.TrimPrefix(p.ImportPath, module+"/")
		for _, to := range ours(p.Imports) {
			if layerOf(to) > layerOf(path) {
				t.Errorf("%s imports %s from a higher layer; move it next to its users, or to that layer", path, to)
			}
		}
	}
}
