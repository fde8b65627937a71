package server

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func variableHandlers() handlers {
	return handlers{
		"variable.list":           read(listVariables, nil),
		"variable.read":           read(readVariable, nil),
		"variable.put":            take(putVariable),
		"variable.delete":         answer(deleteVariable),
		"variable.history":        read(variableHistory, nil),
		"variable.revert":         answer(revertVariable),
		"operator.keyring.rotate": answer(rotateKeyring),
		"node-protocol.variables": takePeer(protoVariables),
	}
}

// allowVariable refuses a caller who may not do something with the variable of the path.
func (c *call) allowVariable(what string) error {
	if err := state.CheckVariablePath(c.id()); err != nil {
		return err
	}
	if !c.grant.Variable(c.opts.namespace, c.id(), what) {
		err := api.NewError(api.CodeForbidden, "ask for a policy with variables { path }",
			"you may not %s the variable %s of namespace %s", what, c.id(), c.opts.namespace)
		c.note("variable "+c.opts.namespace+"/"+c.id(), err)
		return err
	}
	return nil
}

// variableView is a row without what it says, with dates for its times.
func variableView(snap *state.Snapshot, v *state.Variable) api.VariableMetadata {
	return api.VariableMetadata{
		Namespace: v.Namespace, Path: v.Path, Version: v.Version, CreateIndex: v.CreateIndex,
		ModifyIndex: v.ModifyIndex, CreateTime: snap.Date(v.CreateTime), ModifyTime: snap.Date(v.ModifyTime),
	}
}

func listVariables(c *call, snap *state.Snapshot) ([]api.VariableMetadata, error) {
	rows := filtered(snap.Variables(c.opts.namespace, c.opts.prefix), func(v *state.Variable) bool {
		return c.grant.Variable(v.Namespace, v.Path, state.VariableList)
	})
	return page(c, rows, func(v *state.Variable) string { return v.Namespace + "\x00" + v.Path },
		func(v *state.Variable) api.VariableMetadata { return variableView(snap, v) })
}

func noVariable(namespace, path string) *api.Error {
	return api.NewError(api.CodeNotFound, "list them with `drover var list` or GET /v1/vars",
		"there is no variable %s in namespace %s", path, namespace)
}

// variable is the version of a variable that the request names; the newest where it names none.
func (c *call) variable(snap *state.Snapshot) (*state.Variable, error) {
	p := parser{values: c.query}
	version := p.uint("version")
	if p.err != nil {
		return nil, p.err
	}
	some := false
	for v := range snap.VariableVersions(c.opts.namespace, c.id()) {
		some = true
		if version == 0 || v.Version == version {
			return v, nil
		}
	}
	if some {
		return nil, api.NewError(api.CodeNotFound, "list them with `drover var history "+c.id()+"`",
			"version %d of variable %s is not kept", version, c.id())
	}
	return nil, noVariable(c.opts.namespace, c.id())
}

func readVariable(c *call, snap *state.Snapshot) (*api.Variable, error) {
	if err := c.allowVariable(state.VariableRead); err != nil {
		return nil, err
	}
	v, err := c.variable(snap)
	if err != nil {
		return nil, err
	}
	c.note("variable "+v.Namespace+"/"+v.Path, nil)
	out, err := c.s.openVariable(snap, v)
	if err == nil && v == snap.Variable(v.Namespace, v.Path) && c.grant.Allows(api.CapReadJob, v.Namespace) {
		out.StaleAllocations = staleAllocs(snap, v)
	}
	return out, err
}

func variableHistory(c *call, snap *state.Snapshot) ([]api.VariableMetadata, error) {
	if err := c.allowVariable(state.VariableList); err != nil {
		return nil, err
	}
	var out []api.VariableMetadata
	for v := range snap.VariableVersions(c.opts.namespace, c.id()) {
		out = append(out, variableView(snap, v))
	}
	if out == nil {
		return nil, noVariable(c.opts.namespace, c.id())
	}
	return out, nil
}

// cas is the index that a writer says it has seen; nil when it says none.
func (c *call) cas() (*uint64, error) {
	if !c.query.Has("cas") {
		return nil, nil
	}
	p := parser{values: c.query}
	seen := p.uint("cas")
	return &seen, p.err
}

func putVariable(c *call, v *api.Variable) (*api.Variable, error) {
	if v.Path != "" && v.Path != c.id() || v.Namespace != "" && v.Namespace != c.opts.namespace {
		return nil, api.NewError(api.CodeInvalid, "",
			"the request is for variable %s of namespace %s, the body for %s of %s", c.id(), c.opts.namespace, v.Path,
			v.Namespace)
	}
	if err := c.allowVariable(state.VariableWrite); err != nil {
		return nil, err
	}
	seen, err := c.cas()
	if err != nil {
		return nil, err
	}
	return c.writeVariable(v.Items, seen)
}

func deleteVariable(c *call) (*api.WriteResponse, error) {
	if err := c.allowVariable(state.VariableDestroy); err != nil {
		return nil, err
	}
	seen, err := c.cas()
	if err != nil {
		return nil, err
	}
	return c.written(state.DeleteVariable{RequestID: c.requestID, Namespace: c.opts.namespace, Path: c.id(),
		CheckIndex: seen, Time: c.s.b.Now()})
}

// revertVariable writes an earlier version again. Whoever may write a variable may choose among what it said.
func revertVariable(c *call) (*api.Variable, error) {
	if err := c.allowVariable(state.VariableWrite); err != nil {
		return nil, err
	}
	snap := c.s.b.State.Snapshot()
	newest := snap.Variable(c.opts.namespace, c.id())
	if newest != nil && !c.query.Has("version") {
		if newest.Version == 1 {
			return nil, api.NewError(api.CodeConflict, "", "variable %s has only one version", c.id())
		}
		c.query.Set("version", fmt.Sprint(newest.Version-1))
	}
	v, err := c.variable(snap)
	if err != nil {
		return nil, err
	}
	old, err := c.s.openVariable(snap, v)
	if err != nil {
		return nil, err
	}
	out, err := c.writeVariable(old.Items, &newest.ModifyIndex)
	if err == nil && !c.grant.Variable(v.Namespace, v.Path, state.VariableRead) {
		out.Items = map[string]string{}
	}
	return out, err
}

// checkItems refuses what a variable cannot say.
func checkItems(path string, items map[string]string) error {
	size := 0
	for name, value := range items {
		if name == "" {
			return api.NewError(api.CodeInvalid, "", "variable %s: an item has no name", path)
		}
		size += len(name) + len(value)
	}
	switch {
	case len(items) == 0:
		return api.NewError(api.CodeInvalid, "to remove it, purge it", "variable %s has no items", path)
	case size > state.MaxVariableBytes:
		return api.NewError(api.CodeInvalid, "divide it into several",
			"variable %s has %d bytes, the limit is %d", path, size, state.MaxVariableBytes)
	}
	return nil
}

// sealTries bounds how often a variable is sealed anew because somebody else was faster.
const sealTries = 20

// writeVariable writes the next version of a variable, unless it says the same already.
func (c *call) writeVariable(items map[string]string, seen *uint64) (*api.Variable, error) {
	if err := checkItems(c.id(), items); err != nil {
		return nil, err
	}
	text, err := json.Marshal(items)
	if err != nil {
		return nil, err
	}
	for try := 0; ; try++ {
		key, err := c.dataKey()
		if err != nil {
			return nil, err
		}
		snap := c.s.b.State.Snapshot()
		next := &state.Variable{Namespace: c.opts.namespace, Path: c.id(), Version: 1, DataKey: key.ID}
		if old := snap.Variable(next.Namespace, next.Path); old != nil {
			next.Version = old.Version + 1
			is, err := c.s.openVariable(snap, old)
			if err == nil && maps.Equal(is.Items, items) && (seen == nil || *seen == old.ModifyIndex) {
				return is, nil
			}
		}
		if next.Sealed, err = c.s.b.Seal(key.Key, sealName(next), text); err != nil {
			return nil, err
		}
		_, err = c.written(state.PutVariable{RequestID: c.requestID, Variable: next, CheckIndex: seen,
			Time: c.s.b.Now()})
		if errors.Is(err, state.ErrOvertaken) && try < sealTries {
			continue
		}
		if err != nil {
			return nil, err
		}
		snap = c.s.b.State.Snapshot()
		out := &api.Variable{Items: items}
		if v := snap.VariableAt(next.Namespace, next.Path, c.index); v != nil { // else it is purged already
			out.VariableMetadata = variableView(snap, v)
		}
		return out, nil
	}
}

// sealName is what a version of a variable is sealed for: put in the place of another one, it does not open.
func sealName(v *state.Variable) string {
	return strings.Join([]string{v.Namespace, v.Path, fmt.Sprint(v.Version)}, "\x00")
}

// openVariable reads what a version of a variable says.
func (s *Server) openVariable(snap *state.Snapshot, v *state.Variable) (*api.Variable, error) {
	key := snap.DataKey(v.DataKey)
	if key == nil {
		return nil, api.NewError(api.CodeConflict, "put it anew, or restore the snapshot with --recovery-code",
			"variable %s came with a backup of another cluster, without the key that opens it", v.Path)
	}
	text, err := s.b.Unseal(key.Key, sealName(v), v.Sealed)
	if err != nil {
		return nil, fmt.Errorf("read variable %s: %w", v.Path, err)
	}
	out := &api.Variable{VariableMetadata: variableView(snap, v)}
	if err := json.Unmarshal(text, &out.Items); err != nil {
		return nil, fmt.Errorf("read variable %s: it is no JSON", v.Path) // without the text
	}
	return out, nil
}

// dataKey is the key that seals. The first write of a cluster makes it.
func (c *call) dataKey() (*state.DataKey, error) {
	if key := c.s.b.State.Snapshot().NewestDataKey(); key != nil {
		return key, nil
	}
	if err := c.turnDataKey("", ""); err != nil {
		return nil, err
	}
	if key := c.s.b.State.Snapshot().NewestDataKey(); key != nil {
		return key, nil
	}
	return nil, errors.New("the cluster has no data key, though one was just made")
}

// turnDataKey makes a key that follows another one.
func (c *call) turnDataKey(requestID, after string) error {
	random := make([]byte, 40)
	_, _ = rand.Read(random) // never fails, says crypto/rand
	_, err := c.written(state.TurnDataKey{RequestID: requestID, After: after, ID: hex.EncodeToString(random[:8]),
		Key: random[8:], Time: c.s.b.Now()})
	return err
}

func rotateKeyring(c *call) (*api.WriteResponse, error) {
	after := ""
	if key := c.s.b.State.Snapshot().NewestDataKey(); key != nil {
		after = key.ID
	}
	if err := c.turnDataKey(c.requestID, after); err != nil {
		return nil, err
	}
	return &api.WriteResponse{Index: c.index, RequestID: c.requestID}, nil
}

// staleAllocs returns the allocations that still have an older value of a variable, by name.
func staleAllocs(snap *state.Snapshot, v *state.Variable) (out []api.StaleAllocation) {
	outcome := snap.Outcomes()
	covers := func(read string) bool {
		prefix, listed := strings.CutSuffix(read, "*")
		return read == v.Path || listed && strings.HasPrefix(v.Path, prefix)
	}
	for j := range snap.JobsByPrefix(v.Namespace, "") {
		for a := range snap.AllocsByJob(j.Namespace, j.ID) {
			if a.IsToRun() && slices.ContainsFunc(outcome(a).StaleVariables, covers) {
				out = append(out, api.StaleAllocation{ID: a.ID, Name: a.Name, JobID: a.JobID, NodeName: a.NodeName})
			}
		}
	}
	slices.SortFunc(out, func(a, b api.StaleAllocation) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	})
	return out
}
