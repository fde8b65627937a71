package apiserver

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func variableHandlers() handlers {
	return handlers{
		"variable.list":           read(listVariables, watchVariables),
		"variable.read":           read(readVariable, watchVariable),
		"variable.put":            withBody(putVariable),
		"variable.patch":          withBody(patchVariable),
		"variable.compare":        withBody(compareVariable),
		"variable.env-file":       withBody(storeEnvFile),
		"job.env":                 read(listEnvFiles, nil),
		"job.env.set":             withBody(changeEnvFiles),
		"variable.delete":         respond(deleteVariable),
		"variable.history":        read(variableHistory, nil),
		"variable.info":           read(variableInfo, nil),
		"variable.revert":         respond(revertVariable),
		"operator.keyring.rotate": respond(rotateKeyring),
		"node-protocol.variables": withPeerBody(protoVariables),
	}
}

// watchVariables waits for a change to any variable. Variables have no watch key of their own.
func watchVariables(*call) watchFor {
	return watchFor{
		keys:    []state.Key{state.KeyAll()},
		changed: func(snap *state.Snapshot, since uint64) bool { return snap.VariablesIndex() > since },
	}
}

// watchVariable waits for a change to the variable in the path.
func watchVariable(c *call) watchFor {
	watch := watchVariables(c)
	if !c.grant.Variable(c.opts.namespace, c.id(), state.VariableRead) { // fail without revealing when it changes
		watch.changed = func(*state.Snapshot, uint64) bool { return true }
		return watch
	}
	watch.changed = func(snap *state.Snapshot, since uint64) bool {
		if v := snap.Variable(c.opts.namespace, c.id()); v != nil {
			return v.LastIndex() > since
		}
		return snap.VariablesIndex() > since
	}
	return watch
}

// checkVariableAccess returns an error if the caller may not perform action on the variable in the path.
func (c *call) checkVariableAccess(action string) error {
	return c.checkAccessTo(c.opts.namespace, c.id(), action)
}

func (c *call) checkAccessTo(namespace, path, action string) error {
	if err := state.CheckVariablePath(path); err != nil {
		return err
	}
	if !c.grant.Variable(namespace, path, action) {
		err := api.NewError(api.CodeForbidden, "ask an administrator for a policy that grants access to this path",
			"permission denied: you may not %s variable %s in namespace %s", action, path, namespace)
		c.audit("variable "+namespace+"/"+path, err)
		return err
	}
	if action == state.VariableWrite || action == state.VariableDestroy {
		return c.checkVariableReaders(namespace, path)
	}
	return nil
}

// variableView returns a variable's metadata, with cluster times converted to dates.
func variableView(snap *state.Snapshot, v *state.Variable) api.VariableMetadata {
	return api.VariableMetadata{
		Namespace: v.Namespace, Path: v.Path, Version: v.Version, CreateIndex: v.CreateIndex,
		ModifyIndex: v.LastIndex(), CreateTime: snap.Date(v.CreateTime), ModifyTime: snap.Date(v.ModifyTime),
	}
}

func listVariables(c *call, snap *state.Snapshot) ([]api.VariableMetadata, error) {
	rows := filtered(snap.Variables(c.opts.namespace, c.opts.prefix), func(v *state.Variable) bool {
		return c.grant.Variable(v.Namespace, v.Path, state.VariableList)
	})
	isCurrent := currentEnvFiles(snap)

	return page(c, rows, func(v *state.Variable) string { return v.Namespace + "\x00" + v.Path },
		func(v *state.Variable) api.VariableMetadata {
			view := variableView(snap, v)
			view.Lock, view.CurrentEnvFile = c.lockView(snap, v, ""), isCurrent(v)
			return view
		})
}

func errVariableNotFound(namespace, path string) *api.Error {
	return api.NewError(api.CodeNotFound, "list them with `drover var list` or GET /v1/vars",
		"variable %s not found in namespace %s", path, namespace)
}

// variable returns the requested version of the variable in the path, by default the newest.
func (c *call) variable(snap *state.Snapshot) (*state.Variable, error) {
	p := parser{values: c.query}
	version := p.uint("version")
	if p.err != nil {
		return nil, p.err
	}
	exists := false
	for v := range snap.VariableVersions(c.opts.namespace, c.id()) {
		exists = true
		if version == 0 || v.Version == version {
			return v, nil
		}
	}
	if exists {
		return nil, api.NewError(api.CodeNotFound, "list them with "+c.command("var history", c.id()),
			"version %d of variable %s not found", version, c.id())
	}
	return nil, errVariableNotFound(c.opts.namespace, c.id())
}

func readVariable(c *call, snap *state.Snapshot) (*api.Variable, error) {
	if err := c.checkVariableAccess(state.VariableRead); err != nil {
		return nil, err
	}
	v, err := c.variable(snap)
	if err != nil {
		return nil, err
	}
	c.audit("variable "+v.Namespace+"/"+v.Path, nil)
	out, err := c.s.decryptVariable(snap, v)
	if err != nil || v != snap.Variable(v.Namespace, v.Path) {
		return out, err
	}
	out.Lock = c.lockView(snap, v, "")
	if c.grant.Allows(api.CapReadJob, v.Namespace) {
		out.StaleAllocations = staleAllocs(snap, v)
	}
	return out, nil
}

func variableHistory(c *call, snap *state.Snapshot) ([]api.VariableMetadata, error) {
	if err := c.checkVariableAccess(state.VariableList); err != nil {
		return nil, err
	}
	var out []api.VariableMetadata
	for v := range snap.VariableVersions(c.opts.namespace, c.id()) {
		out = append(out, variableView(snap, v))
	}
	if out == nil {
		return nil, errVariableNotFound(c.opts.namespace, c.id())
	}
	return out, nil
}

// cas returns the request's check-and-set index, or nil if it has none.
func (c *call) cas() (*uint64, error) {
	if !c.query.Has("cas") {
		return nil, nil
	}
	p := parser{values: c.query}
	index := p.uint("cas")
	return &index, p.err
}

func putVariable(c *call, v *api.Variable) (*api.Variable, error) {
	if v.Path != "" && v.Path != c.id() || v.Namespace != "" && v.Namespace != c.opts.namespace {
		return nil, api.NewError(api.CodeInvalid, "",
			"variable %s in namespace %s does not match the request body, which has %s in namespace %s", c.id(),
			c.opts.namespace, v.Path,
			v.Namespace)
	}
	if err := c.checkVariableAccess(state.VariableWrite); err != nil {
		return nil, err
	}
	checkIndex, err := c.cas()
	if err != nil {
		return nil, err
	}
	w := variableWrite{items: v.Items, checkIndex: checkIndex}
	if v.Lock != nil {
		w.lockID = v.Lock.ID
	}
	return c.writeOrLock(w, cmp.Or(v.Lock, &api.VariableLock{}))
}

func deleteVariable(c *call) (*api.WriteResponse, error) {
	if err := c.checkVariableAccess(state.VariableDestroy); err != nil {
		return nil, err
	}
	checkIndex, err := c.cas()
	if err != nil {
		return nil, err
	}
	return c.commit(state.DeleteVariable{RequestID: c.requestID, Namespace: c.opts.namespace, Path: c.id(),
		CheckIndex: checkIndex, Time: c.s.b.Now()})
}

// checkItems validates the items of a variable.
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
		return api.NewError(api.CodeInvalid, "to remove the variable, purge it", "variable %s has no items", path)
	case size > state.MaxVariableBytes:
		return api.NewError(api.CodeInvalid, "split it into several variables",
			"variable %s has %d bytes, the limit is %d", path, size, state.MaxVariableBytes)
	}
	return nil
}

// maxEncryptAttempts limits how often a variable is encrypted again after losing to a concurrent write.
const maxEncryptAttempts = 20

// variableWrite is a change to the variable in the request's path.
type variableWrite struct {
	items      map[string]string
	keepItems  bool // write the stored items again, to change only the lock
	always     bool // add a version even if the items are the same
	checkIndex *uint64
	lockID     string              // the lock that the caller holds
	lock       *state.VariableLock // the lock after the write
}

// isPlain reports whether the write involves no lock and passes its check-and-set.
func (w variableWrite) isPlain(old *state.Variable) bool {
	indexMatches := w.checkIndex == nil || *w.checkIndex == old.LastIndex()
	return indexMatches && w.lock == nil && old.Lock == nil
}

// keeps reports whether the write needs no new version of a variable that has the given items.
func (w variableWrite) keeps(items map[string]string) bool {
	return w.keepItems || !w.always && maps.Equal(items, w.items)
}

// writeVariable writes the next version of a variable, unless nothing would change.
func (c *call) writeVariable(w variableWrite) (*api.Variable, error) {
	if !w.keepItems {
		if err := checkItems(c.id(), w.items); err != nil {
			return nil, err
		}
	}
	for try := 0; ; try++ {
		out, err := c.tryWriteVariable(w)
		if !errors.Is(err, state.ErrOvertaken) || try == maxEncryptAttempts {
			return out, err
		}
	}
}

// sealItems encrypts the items of a variable's version.
func (s *Server) sealItems(v *state.Variable, key *state.DataKey, items map[string]string) error {
	text, err := json.Marshal(items)
	if err != nil {
		return err
	}
	v.Sealed, err = s.b.Seal(key.Key, encryptionContext(v), text)
	return err
}

func (c *call) tryWriteVariable(w variableWrite) (*api.Variable, error) {
	key, err := c.dataKey()
	if err != nil {
		return nil, err
	}
	snap := c.s.b.State.Snapshot()
	next := &state.Variable{Namespace: c.opts.namespace, Path: c.id(), Version: 1, DataKey: key.ID, Lock: w.lock}
	items := map[string]string{}
	maps.Copy(items, w.items)
	var lockOnlyAt uint64
	var dropped []string
	if old := snap.Variable(next.Namespace, next.Path); old != nil {
		next.Version = old.Version + 1
		current, err := c.s.decryptVariable(snap, old)
		sameItems := err == nil && w.keeps(current.Items)
		switch {
		case w.keepItems && err != nil:
			return nil, err
		case w.keepItems:
			items = current.Items
		case sameItems && w.isPlain(old):
			return current, nil
		}
		dropped = c.droppedItems(snap, old, items)
		if sameItems {
			lockOnlyAt = old.ModifyIndex
		}
	}

	if err := c.s.sealItems(next, key, items); err != nil {
		return nil, err
	}
	_, err = c.commit(state.PutVariable{RequestID: c.requestID, Variable: next, CheckIndex: w.checkIndex,
		Time: c.s.b.Now(), LockID: w.lockID, LockOnlyAt: lockOnlyAt, Changes: c.s.keyChanges(snap, next, items)})
	if err != nil {
		return nil, err
	}
	if w.keepItems && !c.grant.Variable(next.Namespace, next.Path, state.VariableRead) {
		items = map[string]string{}
	}
	out := c.writtenVariable(items, cmp.Or(w.lock, &state.VariableLock{}).ID)
	out.Dropped = dropped
	return out, nil
}

// droppedItems returns the names that a variable has and items lacks, if the caller may read them.
func (c *call) droppedItems(snap *state.Snapshot, old *state.Variable, items map[string]string) []string {
	return slices.DeleteFunc(c.readableItemNames(snap, old), func(name string) bool {
		_, kept := items[name]
		return kept
	})
}

// writtenVariable returns the response to a write that was committed at c.index.
func (c *call) writtenVariable(items map[string]string, lockID string) *api.Variable {
	snap := c.s.b.State.Snapshot()
	out := &api.Variable{Items: items}
	if v := snap.VariableAt(c.opts.namespace, c.id(), c.index); v != nil { // unless it has already been purged
		if v.Lock != nil && lockID != "" && v.LastIndex() == c.index { // a retry gets the first attempt's lock
			lockID = v.Lock.ID
		}
		out.VariableMetadata = variableView(snap, v)
		out.Lock = c.lockView(snap, v, lockID)
	}
	return out
}

// staleAllocs returns the allocations that still have an older value of a variable, sorted by name.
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
