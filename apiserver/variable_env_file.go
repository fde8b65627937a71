package apiserver

import (
	"crypto/rand"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
)

// envFileID matches the last segment of the paths that storeEnvFile chooses. It is random, because a hash would let
// the job's readers test guesses.
var envFileID = regexp.MustCompile(`^v-[a-z2-7]{10}$`)

// storeEnvFile returns a variable with the request's items. Different items get a different path, so they reach only
// the job version that names it. The response reveals that items are equal, but the caller may submit jobs, which can
// read them anyway. For the same reason, it needs no permission for variables: the values could be in the job.
func storeEnvFile(c *call, req *api.Variable) (*api.VariableMetadata, error) {
	namespace := c.opts.namespace
	path := newValuePath(c.id())
	snap := c.s.b.State.Snapshot()
	if err := errs.First(c.checkEnvFileAccess(snap, namespace, c.id(), path), checkItems(path, req.Items)); err != nil {
		return nil, err
	}

	kept, err := c.pruneEnvFiles(snap, namespace, c.id())
	if err != nil {
		return nil, err
	}
	for _, v := range kept {
		if stored, err := c.s.decryptVariable(snap, v); err == nil && maps.Equal(stored.Items, req.Items) {
			return new(variableView(snap, v)), nil
		}
	}

	next, err := c.sealNext(snap, api.ApplyVariable{Namespace: namespace, Path: path, Items: req.Items})
	if err != nil {
		return nil, err
	}
	// With the request's ID, a retry could get the result for another path.
	put := state.PutVariable{RequestID: rand.Text(), Variable: next, CheckIndex: new(uint64), Time: c.s.b.Now()}
	if _, err := c.commit(put); err != nil {
		return nil, err
	}
	return &api.VariableMetadata{
		Namespace: namespace, Path: path, Version: next.Version, CreateIndex: c.index, ModifyIndex: c.index,
	}, nil
}

// checkEnvFileAccess returns an error unless the caller may write the path, or may replace the job and is not denied.
func (c *call) checkEnvFileAccess(snap *state.Snapshot, namespace, jobID, path string) error {
	if err := c.checkSourceInputs(snap, namespace, path); err != nil {
		return err
	}

	switch {
	case c.grant.Variable(namespace, path, state.VariableWrite):
		return state.CheckVariablePath(path)
	case c.grant.DeniesVariable(namespace, path):
		return c.checkAccessTo(namespace, path, state.VariableWrite)
	}
	return errs.First(state.CheckVariablePath(path), c.checkControl(snap, snap.Job(namespace, jobID)))
}

// pruneEnvFiles deletes the job's env files that no version names, and returns those that its next version may use, the
// current one first. One that is newer than the job is kept, because its version may be about to be registered.
func (c *call) pruneEnvFiles(snap *state.Snapshot, namespace, jobID string) (kept []*state.Variable, err error) {
	job, prefix := snap.Job(namespace, jobID), deploy.EnvFilePrefix(jobID)
	own, all := snap.JobVersions(namespace, jobID), images.StoredVersions(snap)

	for v := range snap.Variables(namespace, prefix) {
		generated := envFileID.MatchString(strings.TrimPrefix(v.Path, prefix))
		reads := func(j *state.Job) bool { return namesVariable(j, v.Path) }
		names := func(j *state.Job) bool { return reads(j) || slices.Contains(snap.Release(j).ValuePaths(), v.Path) }
		switch {
		case !generated || c.grant.DeniesVariable(v.Namespace, v.Path):
		case job != nil && names(job):
			kept = slices.Insert(kept, 0, v)
		case job == nil || v.LastIndex() > job.JobModifyIndex || slices.ContainsFunc(own, names):
			kept = append(kept, v)
		case v.Version > 1 || v.Lock != nil: // a user has changed it
		case slices.ContainsFunc(all, reads): // job files get copied, and policies reach across namespaces
		default:
			_, err := c.commit(state.DeleteVariable{
				RequestID: rand.Text(), Namespace: v.Namespace, Path: v.Path, CheckIndex: new(v.LastIndex()),
				Time: c.s.b.Now(),
			})
			if err != nil && !errors.Is(err, state.ErrNotFound) && !errors.Is(err, state.ErrIndexMismatch) {
				return nil, err
			}
		}
	}
	return kept, nil
}

// currentEnvFiles returns a function that reports whether the newest version of a job names an env file. The job need
// not be the one in the path, because a project's scheduled services are separate jobs.
func currentEnvFiles(snap *state.Snapshot) func(*state.Variable) bool {
	named := map[string]map[string]bool{} // by namespace
	return func(v *state.Variable) bool {
		if !storedEnvFile.MatchString(v.Path) {
			return false
		}

		if named[v.Namespace] == nil {
			named[v.Namespace] = namedEnvFiles(snap, v.Namespace)
		}
		return named[v.Namespace][v.Path]
	}
}

// namedEnvFiles returns the paths of the env files that the jobs of a namespace name. It ignores runs.
func namedEnvFiles(snap *state.Snapshot, namespace string) map[string]bool {
	paths := map[string]bool{}
	for j := range snap.JobsByPrefix(namespace, "") {
		if j.ParentID != "" {
			continue
		}
		for _, text := range slices.Concat(variableTexts(j), snap.Release(j).ValuePaths()) {
			for _, path := range storedEnvFile.FindAllString(text, -1) {
				paths[path] = true
			}
		}
	}
	return paths
}

// namesVariable reports whether path is in a job's variableTexts.
func namesVariable(j *state.Job, path string) bool {
	return slices.ContainsFunc(variableTexts(j), func(text string) bool { return strings.Contains(text, path) })
}

// variableTexts returns a job's templates and secret blocks, and the values that they can read.
func variableTexts(j *state.Job) (texts []string) {
	for _, g := range j.TaskGroups {
		for _, t := range g.Tasks {
			for _, values := range []map[string]string{j.Meta, g.Meta, t.Meta, t.Env} {
				texts = slices.AppendSeq(texts, maps.Values(values))
			}
			for _, template := range t.Templates {
				texts = append(texts, template.EmbeddedTmpl)
			}
		}
	}
	return texts
}
