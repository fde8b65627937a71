package apiserver

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/apply"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/state"
)

// stackContents finds what a stack has created, and which of that other jobs need.
type stackContents struct {
	*call
	snap  *state.Snapshot
	stack *state.Stack

	jobs        []*state.Job    // with their runs, in the order of deletion
	ids         map[string]bool // of those jobs, and of former members that no longer exist
	own, others []*state.Job    // stored versions; those of one job are newest first
}

// notCreated is why a stack keeps an item that it only uses.
const notCreated = "the stack did not create it"

func (c *call) stackContents() (*stackContents, error) {
	snap := c.s.b.State.Snapshot()
	k := snap.Stack(c.opts.namespace, c.id())
	if k == nil {
		return nil, errStackNotFound(c.opts.namespace, c.id())
	}

	s := &stackContents{call: c, snap: snap, stack: k, ids: map[string]bool{}}
	listed := map[string]bool{}
	for _, v := range k.Versions {
		for _, member := range v.Jobs {
			listed[member.ID], s.ids[member.ID] = true, snap.Job(k.Namespace, member.ID) == nil
		}
	}

	var last []*state.Job                               // the stack exists for as long as one of these does
	for j := range snap.JobsByPrefix(k.Namespace, "") { // a run follows its parent
		s.ids[j.ID] = j.Stack == k.Name || s.ids[j.ParentID]
		if s.ids[j.ID] && listed[j.ID] {
			last = append(last, j)
		} else if s.ids[j.ID] {
			s.jobs = append(s.jobs, j)
		}
	}
	slices.Reverse(s.jobs)
	s.jobs = append(s.jobs, last...)
	maps.DeleteFunc(s.ids, func(_ string, isOwn bool) bool { return !isOwn })

	for _, v := range images.StoredVersions(snap) {
		if v.Namespace == k.Namespace && s.ids[v.ID] {
			s.own = append(s.own, v)
		} else {
			s.others = append(s.others, v)
		}
	}
	return s, nil
}

// usedBy returns why an item that another job needs is kept.
func (s *stackContents) usedBy(namespace, id string) string {
	switch {
	case namespace == s.stack.Namespace:
		return fmt.Sprintf("job %q uses it", id)
	case s.canSeeJobs(namespace):
		return fmt.Sprintf("job %q in namespace %q uses it", id, namespace)
	}
	return "a job in another namespace uses it"
}

// hasPrefix reports whether a name has the prefix of one of the stack's jobs.
func (s *stackContents) hasPrefix(name string, prefix func(job string) string) bool {
	for id := range s.ids {
		if strings.HasPrefix(name, prefix(id)) {
			return true
		}
	}
	return false
}

func (s *stackContents) volumes(deletes bool) (out []stackItem) {
	namespace := s.stack.Namespace
	for _, e := range volumeEntries(s.snap, "") {
		name := e.owner.Name
		isGone := e.row != nil && e.row.Deleted
		if isGone || !slices.Contains(e.owner.Namespaces(), namespace) {
			continue
		}

		mounts := func(j *state.Job) bool { return j.Namespace == namespace && mayMount(j, name) }
		isCopy := s.hasPrefix(name, func(job string) string { return job + ".copy/" })
		if !isCopy && !slices.ContainsFunc(s.own, mounts) {
			continue
		}

		item := stackItem{StackItem: api.StackItem{Kind: itemVolume, Name: name}, key: e.owner.Key}
		created, isDirectory := s.volumeOrigin(e)
		switch other := slices.IndexFunc(s.others, mounts); {
		case e.row == nil || e.row.Remote() || !(created || isCopy):
			item.Kept = notCreated
		case other >= 0:
			item.Kept = s.usedBy(namespace, s.others[other].ID)
		case len(e.owner.Namespaces()) > 1:
			item.Kept = "it is shared between namespaces"
		case isDirectory:
			item.Kept = "it holds a mounted directory"
		case !deletes:
			item.Kept = "volumes are deleted only with --volumes"
		}
		out = append(out, item)
	}
	return out
}

func mayMount(j *state.Job, volume string) bool {
	return slices.ContainsFunc(j.VolumeUses(), func(u state.VolumeUse) bool {
		matches, _ := path.Match(u.Name, volume) // an invalid pattern matches nothing
		return u.Name == volume || (u.Dynamic && matches)
	})
}

// volumeOrigin reports whether a job of the stack has created a volume, and whether that stands for a directory of a
// Compose project. The newest version of a job that mounts it decides, because it may have been declared external.
func (s *stackContents) volumeOrigin(e *volumeEntry) (created, isDirectory bool) {
	decidedBy := map[string]*state.Job{}
	for _, j := range s.own {
		for _, g := range j.TaskGroups {
			for _, r := range g.Volumes {
				isOlder := decidedBy[j.ID] != nil && decidedBy[j.ID] != j
				if isOlder || j.ParentID != "" || !slices.Contains(r.Names(g.MaxCount()), e.owner.Name) {
					continue
				}

				decidedBy[j.ID] = j
				cameWithJob := r.CapacityMB > 0 && e.row != nil && e.row.CreateIndex >= j.CreateIndex
				created = created || r.Create || cameWithJob
				isDirectory = isDirectory || r.Origin != "" || r.FormerSources != nil
			}
		}
	}
	return created, isDirectory
}

// variableReference matches the words that can be a variable's path, with or without "@namespace".
var variableReference = regexp.MustCompile(`[\w~./@-]+`)

// readers returns one of the versions for each variable of the stack's namespace that they may name.
func (s *stackContents) readers(versions []*state.Job) map[string]*state.Job {
	byPath := map[string]*state.Job{}
	for _, j := range versions {
		for _, word := range variableReference.FindAllString(strings.Join(variableTexts(j), " "), -1) {
			name, isQualified := strings.CutSuffix(word, "@"+s.stack.Namespace)
			if isQualified || j.Namespace == s.stack.Namespace {
				byPath[name] = j
			}
		}
	}
	return byPath
}

func (s *stackContents) variables() (out []stackItem) {
	own, others := s.readers(s.own), s.readers(s.others)
	isOutside := func(u api.VariableUser) bool { return !s.ids[u.JobID] }

	for v := range s.snap.Variables(s.stack.Namespace, "") {
		isEnvFile := slices.Contains(deploy.EnvFilesIn(v.Path), v.Path) && s.hasPrefix(v.Path, deploy.EnvFilePrefix)
		isPassword := s.hasPrefix(v.Path, func(job string) string { return "compose/" + job + "/" })
		created := isEnvFile || isPassword
		isVisible := own[v.Path] != nil && s.grant.Variable(v.Namespace, v.Path, state.VariableList)
		if !created && !isVisible {
			continue
		}

		item := stackItem{StackItem: api.StackItem{Kind: itemVariable, Name: v.Path}, index: v.LastIndex()}
		// As in pruneEnvFiles, those who may replace a job may delete the env files that no user has changed.
		isImplied := isEnvFile && v.Version == 1 && !s.grant.DeniesVariable(v.Namespace, v.Path)
		users := apply.VariableUsers(s.snap, v.Namespace, v.Path) // a running task may have built the path
		switch running := slices.IndexFunc(users, isOutside); {
		case !created:
			item.Kept = notCreated
		case others[v.Path] != nil:
			item.Kept = s.usedBy(others[v.Path].Namespace, others[v.Path].ID)
		case running >= 0:
			item.Kept = s.usedBy(v.Namespace, users[running].JobID)
		case !isImplied && !s.grant.Variable(v.Namespace, v.Path, state.VariableDestroy):
			item.Kept = "the token may not purge it"
		}
		out = append(out, item)
	}
	return out
}

func (s *stackContents) images() (out []stackItem) {
	own, others := images.Users(s.snap, s.own), images.Users(s.snap, s.others)
	isChosen := func(name string) bool { return imageimport.NamespaceOf(name) == "" }

	for img := range s.snap.Images() {
		origin, _ := imageimport.SplitSource(img.Source)
		job, isLocal := strings.CutPrefix(origin, imageimport.BuildMark+s.stack.Namespace+"/")
		isOwn := own[img.Digest] != nil || (isLocal && s.ids[job])
		if img.Removed || !isOwn {
			continue
		}

		item := stackItem{StackItem: api.StackItem{Kind: itemImage, Name: images.Label(img)}, key: img.Digest}
		switch other := others[img.Digest]; {
		case !strings.HasPrefix(origin, imageimport.BuildMark) || slices.ContainsFunc(img.Names, isChosen):
			item.Kept = notCreated
		case other != nil:
			item.Kept = s.usedBy(other.Namespace, other.ID)
		case !s.mayRemoveImage(s.snap, img):
			item.Kept = "the token may not remove it"
		}
		out = append(out, item)
	}
	return out
}
