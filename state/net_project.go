package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/stabletext"
)

// Keys of Service.Meta that describe a service of a Compose project. They are metadata rather than fields, so that
// older servers accept a project, and so that adding them to a running one replaces no allocation.
const (
	// MetaNetworkPrefix is followed by Docker's name of a network that the service has joined. The value lists the
	// service's aliases on that network, separated by spaces.
	MetaNetworkPrefix = "drover.network."
	// MetaContainerName is the service's container_name, which is unique in a namespace from level 7 on.
	MetaContainerName = "drover.container_name"
	// MetaScoped is set by the cluster on the services that it first registers from level 7 on. No job can rely on
	// reaching them from outside their networks.
	MetaScoped = "drover.scoped"
)

// NetScope determines which other projects can resolve the aliases of a Compose service.
type NetScope struct {
	Networks map[string][]string // its aliases, by network
	Since    uint64              // the job's CreateIndex; of several projects with one name, the oldest keeps it
	Legacy   bool                `json:",omitempty"` // it lacks MetaScoped
}

// InProject reports whether the service belongs to a Compose project.
func (s *Service) InProject() bool {
	for key := range s.Meta {
		if strings.HasPrefix(key, MetaNetworkPrefix) {
			return true
		}
	}
	return false
}

// netScope returns the scope of a job's service, or nil if it belongs to no project.
func (s *Snapshot) netScope(namespace, job string, def *Service) *NetScope {
	j := s.Job(namespace, job)
	if j == nil || !def.InProject() {
		return nil
	}

	scope := &NetScope{Networks: map[string][]string{}, Since: j.CreateIndex, Legacy: def.Meta[MetaScoped] == ""}
	for key, names := range def.Meta {
		if network, found := strings.CutPrefix(key, MetaNetworkPrefix); found {
			scope.Networks[network] = strings.Fields(stabletext.ToLower(names))
		}
	}
	return scope
}

// addScope adds a scope, which may be nil, to the digest.
func (b *catalogBuilder) addScope(job string, scope *NetScope) {
	if scope == nil {
		return
	}

	b.start()
	b.sum.texts("scope", job, fmt.Sprint(scope.Since, scope.Legacy))
	for _, network := range sortedKeys(scope.Networks) {
		b.sum.texts(network)
		b.sum.texts(scope.Networks[network]...)
	}
}

// checkProjectNames rejects a job that would take a name of another Compose project in its namespace. The job keeps
// the names that it already has.
func (s *Snapshot) checkProjectNames(j *Job) error {
	if s.meta.Level < feature.ProjectNames || j.ParentID != "" {
		return nil
	}

	stored := s.Job(j.Namespace, j.ID)
	for i := range j.TaskGroups {
		for _, def := range j.TaskGroups[i].sharedServices() {
			if other := s.otherContainer(j, stored, &def); other != "" {
				return fmt.Errorf("register job %q: the container name %q is in use by job %q; change container_name, "+
					"or delete that job: %w", j.ID, truncate(def.Meta[MetaContainerName], maxNameBytes), other,
					ErrConflict)
			}
			if other := s.otherProject(j, &def); other != "" {
				return fmt.Errorf("register job %q: job %q has just taken the service name %q; submit the jobs one "+
					"after the other: %w", j.ID, other, def.Name, ErrConflict)
			}
		}
	}
	return nil
}

// otherContainer returns the ID of a job that has the container name which a service of j asks for, or "". As on
// Docker, a stopped project keeps its names. stored is the current version of j, or nil.
func (s *Snapshot) otherContainer(j, stored *Job, def *Service) string {
	name := def.Meta[MetaContainerName]
	if name == "" {
		return ""
	}

	hasName := func(o *Service) bool { return o.Meta[MetaContainerName] == name }
	unrecorded := func(o *Service) bool { return !o.InProject() && o.Name == def.Name }
	if stored != nil && (stored.anyService(hasName) || stored.anyService(unrecorded)) {
		return ""
	}

	// Earlier releases recorded a container name only as an alias, after the service's own name.
	isEarlierCopy := func(o *Service) bool {
		return !o.InProject() && slices.Index(o.Aliases, name) == 1 && slices.Equal(o.Aliases, def.Aliases)
	}
	for other := range s.JobsByPrefix(j.Namespace, "") {
		if other.ID != j.ID && other.ParentID == "" && (other.anyService(hasName) || other.anyService(isEarlierCopy)) {
			return other.ID
		}
	}
	return ""
}

// otherProject returns the ID of a project whose service would merge with a new one of j, or "". The leader gives a
// new service a free name, so this happens only if both are submitted at once.
func (s *Snapshot) otherProject(j *Job, def *Service) string {
	row := s.ServiceName(j.Namespace, def.Name)
	if def.Meta[MetaScoped] == "" || row == nil || inSorted(row.Jobs, j.ID) {
		return ""
	}

	sameName := func(o *Service) bool { return o.Name == def.Name && o.InProject() }
	for _, id := range row.Jobs {
		if other := s.Job(j.Namespace, id); other != nil && other.ParentID == "" && other.anyService(sameName) {
			return id
		}
	}
	return ""
}

func (j *Job) anyService(matches func(*Service) bool) bool {
	for i := range j.TaskGroups {
		services := j.TaskGroups[i].sharedServices()
		for k := range services {
			if matches(&services[k]) {
				return true
			}
		}
	}
	return false
}
