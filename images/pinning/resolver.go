package pinning

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// parallelQueries limits the concurrent queries of a request.
const parallelQueries = 32

// Resolver pins the tags of one request.
type Resolver struct {
	Snapshot *state.Snapshot
	// Variable returns the items of a variable, or nil.
	Variable func(namespace, path string) map[string]string
	// Render renders a template of a job.
	Render func(j *state.Job, t templates.Template, read templates.Read) (templates.Rendered, error)
	// Login returns a namespace's login for a registry, which is empty if there is none.
	Login func(namespace, host string) (taskconfig.Credentials, error)
	// Query asks a registry on behalf of a group. It is called concurrently.
	Query func(ctx context.Context, j *state.Job, g *state.TaskGroup, q api.ImageQuestion) api.ImageAnswer
}

// queryKey is equal for the tasks that share a query, and therefore a digest.
type queryKey struct {
	namespace, image string
	auth             taskconfig.Credentials
	incomplete       bool // the task's node may have other credentials
	isLogin          bool // auth is the namespace's
}

// query is a question to a registry, on behalf of the first group that has it.
type query struct {
	queryKey
	job    *state.Job
	group  *state.TaskGroup
	answer api.ImageAnswer

	platforms    bool // it asks for the platforms of a pinned image
	loginRefused bool // the tag was resolved without auth
	withheld     bool // auth is incomplete, and no variable could be read for it
	cutOff       bool // the caller's time ran out before there was an answer
}

// tag is a task whose image has no digest.
type tag struct {
	api.ImagePin
	query *query // nil for an imported or unchanged image
}

// Pin writes digests into the jobs of a request, and returns them.
func (r *Resolver) Pin(ctx context.Context, req *api.JobPinRequest) (*api.JobPinResponse, error) {
	if r.paused() {
		// No new job can obtain a variable. Tags that need none are still resolved, for unchanged jobs.
		r.Variable = func(string, string) map[string]string { return nil }
	}

	queries := map[queryKey]*query{}
	tags := make([][]tag, len(req.Jobs))
	for i, j := range req.Jobs {
		// A job that could not run must not reach the variables, or the nodes of a forbidden pool.
		err := r.Snapshot.CheckNamespace(j)
		if err != nil {
			return nil, err
		}
		if tags[i], err = r.tags(req, j, queries); err != nil {
			return nil, err
		}
	}

	if err := r.askAll(ctx, queries); err != nil {
		return nil, err
	}

	out := &api.JobPinResponse{}
	for i, j := range req.Jobs {
		pins, warnings, err := r.decide(req, j, tags[i])
		if err != nil {
			return nil, err
		}
		out.Pins = append(out.Pins, append([]api.ImagePin{}, pins...)) // never null in JSON
		out.Warnings = append(out.Warnings, warnings...)
	}
	slices.Sort(out.Warnings)
	out.Warnings = slices.Compact(out.Warnings)
	return out, nil
}

// paused reports whether the cluster rejects job registrations.
func (r *Resolver) paused() bool {
	c := r.Snapshot.SchedulerConfig()
	return c != nil && c.RejectJobRegistration
}

func (r *Resolver) askAll(ctx context.Context, queries map[queryKey]*query) error {
	var g errgroup.Group
	g.SetLimit(parallelQueries)
	for _, q := range queries {
		g.Go(func() error {
			return panics.FromContext(ctx).Do(panics.API, func() error {
				r.ask(ctx, q)
				q.cutOff = ctx.Err() != nil && q.answer.Digest == ""
				return nil
			})
		})
	}
	return g.Wait()
}

// ask answers a query. A login that has expired or is limited to other repositories must not block the images that are
// public, or that the agents have credentials for.
func (r *Resolver) ask(ctx context.Context, q *query) {
	question := api.ImageQuestion{Image: q.image, Auth: q.auth.Block(), Platforms: q.platforms}
	q.answer = r.Query(ctx, q.job, q.group, question)
	if refused := q.answer.Code != "" || q.answer.Cause == cause.RateLimited; !q.isLogin || !refused {
		return
	}

	question.Auth = nil
	if without := r.Query(ctx, q.job, q.group, question); without.Digest+without.Platforms != "" {
		q.answer, q.loginRefused = without, true
	}
}

// tags returns the tasks to pin, and adds what they need to queries.
func (r *Resolver) tags(req *api.JobPinRequest, j *state.Job, queries map[queryKey]*query) (tags []tag, err error) {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for k := range g.Tasks {
			t := &g.Tasks[k]
			image, ref := imageOf(t)
			selected := req.Task == "" || req.Group == g.Name && req.Task == t.Name
			if !selected || req.Pin == api.PinOff || ref.Name == "" || ref.Digest != "" {
				continue
			}

			x := tag{ImagePin: api.ImagePin{TaskGroup: g.Name, Task: t.Name, Image: image}}
			img := r.Snapshot.FindImageFor(j.Namespace, ref)
			if digest := r.dockerDigest(req, j, t, img); digest != "" {
				x.Digest, x.Unchanged, x.Imported = digest, true, true
				tags = append(tags, x)
				continue
			}

			// An import is how users supply the image of a tag that could not be pinned.
			if digest, keeps := r.keptDigest(req, j, t); keeps && (digest != "" || img == nil) {
				x.Digest, x.Unchanged, x.Imported = digest, true, r.Snapshot.Image(digest) != nil
				tags = append(tags, x)
				continue
			}
			if img != nil {
				x.Digest, x.Imported = img.Digest, true
				tags = append(tags, x)
				continue
			}

			auth, complete := r.auth(j, g, t)
			key := queryKey{namespace: j.Namespace, image: image, auth: auth, incomplete: !complete}
			if auth.Empty() {
				if key.auth, err = r.login(req, j.Namespace, taskconfig.RegistryOf(image)); err != nil {
					return nil, err
				}
				key.isLogin = !key.auth.Empty()
			}
			queries[key] = cmp.Or(queries[key], &query{queryKey: key, job: j, group: g})
			x.query = queries[key]
			x.query.withheld = !complete && r.paused()
			tags = append(tags, x)
		}
	}
	return tags, nil
}

// imageOf returns a task's image. ref is zero for a file, or a name that is interpolated.
func imageOf(t *state.Task) (image string, ref state.ImageRef) {
	if image, ok := t.TaskImage(); ok {
		image = taskconfig.ImageName(image)
		ref, _ = state.ParseImage(image) // the driver reports an invalid name
		return image, ref
	}
	return "", ref
}

// decide pins one job once its queries are answered.
func (r *Resolver) decide(
	req *api.JobPinRequest, j *state.Job, tags []tag,
) (pins []api.ImagePin, warnings []string, err error) {
	stored := r.Snapshot.Job(j.Namespace, j.ID)
	for _, x := range tags {
		if x.Unchanged && x.Digest == "" {
			warnings = append(warnings, fmt.Sprintf("image %s stays unpinned, as in job %q; to pin it, use --pin=auto",
				x.Image, j.ID))
			continue
		}

		q := x.query
		if q != nil {
			x.Digest, x.Mirrored = q.answer.Digest, q.answer.RegistryError != ""
		}
		if x.Mirrored {
			warnings = append(warnings, fmt.Sprintf("image %s may not be the newest build: %s", q.image, q.reason()))
		}
		if q != nil && q.loginRefused {
			warnings = append(warnings, fmt.Sprintf("the registry refuses the namespace's login for image %s, and "+
				"serves it without; if the login has expired, repeat %s", q.image, q.loginCommand()))
		}
		if x.Digest != "" {
			warnings = append(warnings, r.keepPodDigest(req, j, &x.ImagePin)...)
			if x.Digest != "" {
				pins = append(pins, x.ImagePin)
			}
			continue
		}

		digest, hasTag := storedDigest(stored, x.ImagePin)
		x.Digest, x.Kept = digest, true
		if denied := q.answer.Code != "" && !q.incomplete; denied || !r.mayStayUnresolved(req, j, x, hasTag) {
			refusal := api.NewError(api.CodeInvalid, q.remedy(x.Digest),
				"job %q: cannot resolve the digest of image %s: %s", j.ID, q.image, q.reason())
			if !denied {
				refusal.Cause = cause.Unresolved
			}
			return nil, nil, refusal
		}

		if x.Digest != "" {
			pins = append(pins, x.ImagePin)
		}
		warnings = append(warnings, q.warning(x.Digest))
	}

	api.ApplyPins(j, pins)
	return pins, warnings, nil
}

// mayStayUnresolved reports whether a job can be submitted although a registry has not settled a tag. x has the digest
// of the stored job, if any, and hasTag is as for storedDigest. The submission must neither pass an old build off as
// the tag's, nor take the digests from a job that has them.
func (r *Resolver) mayStayUnresolved(req *api.JobPinRequest, j *state.Job, x tag, hasTag bool) bool {
	task := j.Group(x.TaskGroup).Task(x.Task)
	_, podKeepsBuild := PodDigest(r.Snapshot, j, task)
	serviceKeepsBuild := req.Project == j.ID && !alwaysPulls(task) // see KeepBuilds
	onlyNodesCanAsk := x.query.incomplete && !x.query.withheld && x.query.answer.Code != ""

	switch {
	case req.Pin == api.PinRequired, req.Task != "" && hasTag: // a request for one task asks for the current build
		return false
	case x.Digest != "":
		return podKeepsBuild || serviceKeepsBuild
	case hasTag, onlyNodesCanAsk:
		return true
	}

	// A first run needs no registry: its nodes may have the image, or it may be imported later. With PinKeep, no later
	// submission would pin the tag.
	stored := r.Snapshot.Job(j.Namespace, j.ID)
	return req.Pin != api.PinKeep && (stored == nil || !api.NamesDigest(stored))
}

// storedDigest returns the digest to which a stored job, which may be nil, has pinned the same tag. It prefers that of
// the same task. hasTag reports whether the job names the tag, pinned or not.
func storedDigest(stored *state.Job, pin api.ImagePin) (digest string, hasTag bool) {
	wanted, err := state.ParseImage(pin.Image)
	if stored == nil || err != nil {
		return "", false
	}

	for _, g := range stored.TaskGroups {
		for i := range g.Tasks {
			switch _, ref := imageOf(&g.Tasks[i]); {
			case ref.Name != wanted.Name:
			case g.Name == pin.TaskGroup && g.Tasks[i].Name == pin.Task:
				return ref.Digest, true
			default:
				digest, hasTag = cmp.Or(digest, ref.Digest), true
			}
		}
	}
	return digest, hasTag
}

// warning explains an unresolved tag. kept is the digest that it keeps, or "".
func (q *query) warning(kept string) string {
	if kept != "" {
		return fmt.Sprintf("image %s keeps its digest %s, so a newer build is not deployed: %s%s", q.image,
			state.ShortDigest(kept), q.reason(), q.adviceLine())
	}
	advice := fmt.Sprintf("\n  If the image is not in a registry, import it: docker save %s | drover image import -",
		q.image)
	return fmt.Sprintf("image %s is not pinned because its digest cannot be resolved: %s%s", q.image, q.reason(),
		cmp.Or(q.adviceLine(), advice))
}

func (q *query) reason() string {
	if q.answer.RegistryError != "" {
		return "only a mirror has answered, and its tags can be stale; the registry: " + q.answer.RegistryError
	}
	if q.withheld {
		return "job registration is paused, so no secret is read for its auth block; without it: " + q.answer.Error
	}
	if q.incomplete {
		return "its auth block uses a missing secret, or a value that only the task's node knows; without it: " +
			q.answer.Error
	}
	return q.answer.Error
}

func (q *query) loginCommand() string {
	return wording.InlineCommand("registry login", q.namespace, taskconfig.RegistryOf(q.image))
}

// remedy returns the advice for an unresolved tag. stored is its digest in the stored job, or "".
func (q *query) remedy(stored string) string {
	otherwise := "; use `drover image import` for an image that is in no registry, or --no-pin to keep the tag"
	if stored != "" {
		otherwise = "; to keep the current build, use --pin=keep or name it " + q.image + "@" + stored
	}

	switch {
	case q.advice() != "" && stored == "":
		return q.advice()
	case q.advice() != "":
		return q.advice() + otherwise
	case q.answer.Code == "":
		return "try again when the registry responds" + otherwise
	case q.withheld:
		return "try again when an operator has resumed job registration" + otherwise
	case q.incomplete:
		return "store the credentials with " + q.loginCommand() + otherwise
	case q.auth.Empty():
		return "check the name and the tag, and use " + q.loginCommand() + " if the image is private" + otherwise
	case q.answer.Code == api.CodeNotFound:
		return "check the name and the tag" + otherwise
	case q.isLogin:
		return "check the name and any pull secret in the files, or repeat " + q.loginCommand() + otherwise
	}
	return "check the name, and the credentials in the task's auth block" + otherwise
}

// advice returns the remedy for a registry that responds but does not resolve a tag that may exist, or "".
func (q *query) advice() string {
	switch limited := q.answer.Cause == cause.RateLimited; {
	case limited && q.auth.Empty():
		return "try again later, or raise the limit with " + q.loginCommand()
	case limited:
		return "try again later; failed logins can also cause this, so check the credentials"
	case q.answer.Cause == cause.Blocked:
		return "use an image that meets the registry's policy, or ask its administrator"
	case q.answer.Cause == cause.Untrusted:
		return "for a private CA, set ca_file in the registry block of the agents' configuration"
	}
	return ""
}

// adviceLine is like advice, as the last line of a warning.
func (q *query) adviceLine() string {
	if advice := q.advice(); advice != "" {
		return "\n  To fix it: " + advice
	}
	return ""
}
