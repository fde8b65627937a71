package state

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// NodeColumns stores the nodes of a plan in less than half the space of NodeRefs. When it is used, the Index and Node
// columns of the plan's records are run-length encoded, see encodeRuns. From level 2 on.
type NodeColumns struct {
	IDs         []byte  // 16 bytes each: UUIDs
	Generations []int64 // each a delta against the previous one
}

// toColumns returns the plan with its nodes in columns, or unchanged if a node ID is not a UUID.
func (c ApplyPlan) toColumns() ApplyPlan {
	if len(c.Nodes) == 0 || c.Columns != nil {
		return c
	}
	to := &NodeColumns{IDs: make([]byte, 0, len(c.Nodes)*idBytes), Generations: make([]int64, len(c.Nodes))}
	var last uint64
	for i, n := range c.Nodes {
		id, ok := parseID(n.ID)
		if !ok {
			return c
		}
		to.IDs = id.append(to.IDs)
		to.Generations[i] = int64(n.Generation - last)
		last = n.Generation
	}
	records := make([]PlanRecord, len(c.Records))
	for i, rec := range c.Records {
		rec.Index, rec.Node = encodeRuns(rec.Index), encodeRuns(rec.Node)
		records[i] = rec
	}
	c.Nodes = nil
	c.Columns = to
	c.Records = records
	return c
}

// fromColumns reverses toColumns.
func (c ApplyPlan) fromColumns() (ApplyPlan, error) {
	from := c.Columns
	if from == nil {
		return c, nil
	}
	n := len(from.Generations)
	if len(c.Nodes) > 0 || len(from.IDs) != n*idBytes {
		return c, fmt.Errorf("the plan's node columns are inconsistent")
	}
	texts := make([]byte, 0, n*len(lowestID))
	for i := range n {
		b := from.IDs[i*idBytes:]
		text := idKey{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}.text()
		texts = append(texts, text[:]...)
	}
	all, generation := string(texts), uint64(0)
	c.Nodes, c.Columns = make([]NodeRef, n), nil
	for i := range c.Nodes {
		generation += uint64(from.Generations[i])
		c.Nodes[i] = NodeRef{ID: all[i*len(lowestID) : (i+1)*len(lowestID)], Generation: generation}
	}
	limit := maxPlanNumbers
	for i := range c.Records {
		for _, column := range []*[]int{&c.Records[i].Index, &c.Records[i].Node} {
			numbers, err := decodeRuns(*column, limit)
			if err != nil {
				return c, fmt.Errorf("record %d of the plan: %w", i, err)
			}
			*column, limit = numbers, limit-len(numbers)
		}
	}
	return c, nil
}

// encodeRuns run-length encodes numbers that are at least -1. A literal n is written as n+1, and -k stands for k
// numbers that each exceed their predecessor by one.
func encodeRuns(numbers []int) []int {
	var out []int
	for i, n := range numbers {
		switch last := len(out) - 1; {
		case i == 0 || n != numbers[i-1]+1:
			out = append(out, n+1)
		case out[last] < 0:
			out[last]--
		default:
			out = append(out, -1)
		}
	}
	return out
}

// maxPlanNumbers limits how many numbers the runs of a plan may expand to. It is the most that would fit in
// MaxCommandBytes without run-length encoding.
const maxPlanNumbers = MaxCommandBytes / 2

// decodeRuns reverses encodeRuns. It fails if a run would extend the result beyond limit numbers.
func decodeRuns(runs []int, limit int) (out []int, err error) {
	out = make([]int, 0, len(runs))
	for _, r := range runs {
		if r >= 0 {
			out = append(out, r-1)
			continue
		}
		if len(out) == 0 || r < len(out)-limit {
			return nil, fmt.Errorf("invalid run of %d after %d entries", r, len(out))
		}
		out = slices.Grow(out, -r)
		for n := out[len(out)-1]; r < 0; r++ {
			n++
			out = append(out, n)
		}
	}
	return out, nil
}

func decodePlan(body []byte) (Command, error) {
	var c ApplyPlan
	if err := unmarshalStrict(body, &c); err != nil {
		return nil, err
	}
	return c.fromColumns()
}
