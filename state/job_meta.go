package state

import (
	"bytes"
	"unicode"
	"unicode/utf8"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// metaVariable returns what MetaVariables has for META_name, without building all the others.
func (j *Job) metaVariable(g *TaskGroup, t *Task, name string) (value string, set bool) {
	blocks := []map[string]string{j.Meta, g.Meta}
	if t != nil {
		blocks = append(blocks, t.Meta)
	}

	best, bestKey := 0, ""
	for _, meta := range blocks {
		for key, v := range meta {
			rank := metaRank(key, name)
			if later := rank == best && key >= bestKey; rank > 0 && (rank > best || later) {
				best, bestKey, value = rank, key, v
			}
		}
	}
	return value, best > 0
}

// metaRank returns the last of the four passes in which MetaVariables derives name from key, or 0.
func metaRank(key, name string) int {
	if utf8.RuneCountInString(key) != len(name) { // each character becomes one byte
		return 0
	}
	last := len(name) - 1
	if len(key) == len(name) && last >= 0 && name[last] != '_' &&
		unicode.ToUpper(rune(key[last])) != unicode.ToUpper(rune(name[last])) {
		return 0 // the common case, which needs no conversion
	}

	withDots, safe := envNameWith(key, '.'), EnvName(key)
	switch {
	case name == withDots:
		return 4
	case name == safe:
		return 3
	case !stabletext.EqualFold(name, withDots) && !stabletext.EqualFold(name, safe):
	case name == stabletext.ToUpper(withDots):
		return 2
	case name == stabletext.ToUpper(safe):
		return 1
	}
	return 0
}

// maxMetaCost limits metaCost.
const maxMetaCost = 500_000

// metaCost returns the number of meta keys that a task inherits, times the references and templates that may read them.
// It is 0 for a job with few keys, whose cost is linear in its size.
func (j *Job) metaCost() int {
	const fewKeys = 16

	keys, readers := 0, 0
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for k := range g.Tasks {
			keys = max(keys, len(j.Meta)+len(g.Meta)+len(g.Tasks[k].Meta))
			readers += min(1, len(g.Tasks[k].Templates))
		}
	}
	if keys <= fewKeys {
		return 0
	}

	if text := marshal(j); bytes.Contains(text, []byte("_META_")) {
		readers += bytes.Count(text, []byte("${"))
	}
	return keys * readers
}
