package server

import (
	"encoding/json"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/drover-io/drover/state"
)

const (
	// keptAnswers bounds how many answers are kept, and maxKept the bytes of one.
	keptAnswers = 1024
	maxKept     = 16 << 10
)

// encoded is an answer as it is sent.
type encoded struct {
	data   []byte // JSON with a newline
	zipped bool   // data is compressed
	tag    string // the entity tag; "" if not computed yet

	index, generation uint64 // of the state it was made from
}

// encode encodes an answer, indented if pretty.
func encode(v any, pretty bool) (*encoded, error) {
	marshal := json.Marshal
	if pretty {
		marshal = func(v any) ([]byte, error) { return json.MarshalIndent(v, "", "  ") }
	}
	data, err := marshal(v)
	return &encoded{data: append(data, '\n')}, err
}

// holds reports whether an answer is still true in a later state.
func (e *encoded) holds(snap *state.Snapshot, changed func(snap *state.Snapshot, since uint64) bool) bool {
	known := e.index >= snap.DirtyFloor() && e.index <= snap.Index() // changes before the floor are forgotten
	return known && e.generation == snap.Generation() && !changed(snap, e.index)
}

// kept are recent answers of readKept.
type kept struct{ answers *lru.Cache[keptFor, *encoded] }

// keptFor identifies the request of an answer.
type keptFor struct{ route, namespace, id string }

func newKept() kept {
	answers, _ := lru.New[keptFor, *encoded](keptAnswers) // fails for sizes below 1
	return kept{answers}
}

// readKept is read for a single object that many clients ask for over and over: the answer is encoded once until
// something changes that watch looks at. fn must not look at anything else.
func readKept[T any](fn func(c *call, snap *state.Snapshot) (T, error), watch func(c *call) watchFor) handler {
	return answer(func(c *call) (any, error) {
		snap, err := c.snapshot(watch)
		if err != nil {
			return nil, err
		}
		c.index = snap.Index()
		key := keptFor{c.rt.Name, c.opts.namespace, c.id()}
		if old, ok := c.s.kept.answers.Get(key); ok && !c.opts.pretty && old.holds(snap, watch(c).changed) {
			return old, nil
		}
		v, err := fn(c, snap)
		if err != nil || c.opts.pretty {
			return v, err
		}
		out, err := encode(v, false)
		if err != nil {
			return nil, err
		}
		out.tag, out.index, out.generation = entityTag(out.data), snap.Index(), snap.Generation()
		if len(out.data) <= maxKept {
			c.s.kept.answers.Add(key, out)
		}
		return out, nil
	})
}
