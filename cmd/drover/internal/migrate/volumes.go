package migrate

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// nomadClient is a node of Nomad.
type nomadClient struct {
	ID, Name, Status string
	HostVolumes      map[string]nomadHostVolume
}

type nomadHostVolume struct {
	ID       string // set for a dynamic host volume, which is not in the client's configuration
	Path     string
	ReadOnly bool
}

// storage is where both clusters keep the data of jobs. Its advice replaces that of the servers, who would suggest
// creating an empty volume.
type storage struct {
	clients []nomadClient
	unread  bool             // some clients could not be read
	volumes []api.VolumeView // Drover's
	jobs    []*nomadJob
}

// checkStorage reports where the data of the jobs is, and what would start a job without it.
func (m *migration) checkStorage(ctx context.Context) error {
	s := storage{jobs: slices.DeleteFunc(slices.Clone(m.selected), func(j *nomadJob) bool { return j.spec == nil })}
	if slices.ContainsFunc(s.jobs, func(j *nomadJob) bool { return len(j.spec.VolumeUses()) > 0 }) {
		if err := m.readStorage(ctx, &s); err != nil {
			return err
		}
	}

	for _, j := range s.jobs {
		for _, p := range s.needs(j) {
			p.Kind, p.Jobs = state.PrerequisiteVolume, []state.JobKey{{Namespace: j.Namespace, ID: j.ID}}
			m.need(p)
		}
	}
	return nil
}

func (m *migration) readStorage(ctx context.Context, s *storage) (err error) {
	before := len(m.report.Unread)
	s.clients, err = listFrom[nomadClient](ctx, m, "The nodes, which hold the data of volumes", "/v1/nodes", nil)
	if err != nil {
		return err
	}

	defer m.showCount("", 0, 0)
	for i, c := range s.clients {
		m.showCount("Reading nodes", i, len(s.clients))
		switch err := m.nomad.read(ctx, "/v1/node/"+url.PathEscape(c.ID), "", &s.clients[i]); {
		case err == nil, hasStatus(err, http.StatusNotFound):
		case endsRun(ctx, err):
			return err
		default:
			m.report.Unread = append(m.report.Unread, fmt.Sprintf("The volumes of node %s: %v.", c.Name, err))
		}
	}
	slices.SortFunc(s.clients, func(a, b nomadClient) int { return cmp.Compare(a.Name, b.Name) })
	s.unread = len(m.report.Unread) > before

	s.volumes, _, err = api.All(ctx, m.drover.Volumes, api.QueryOptions{Namespace: api.AllNamespaces})
	if err != nil && !endsRun(ctx, err) {
		m.report.Unread = append(m.report.Unread, fmt.Sprintf("Drover's volumes, to compare them: %v.", err))
		return nil
	}
	return err
}

// advice returns a prerequisite that has only a summary.
func advice(format string, args ...any) []state.Prerequisite {
	return []state.Prerequisite{{Summary: fmt.Sprintf(format, args...)}}
}

func (s *storage) needs(j *nomadJob) (needs []state.Prerequisite) {
	for i := range j.spec.TaskGroups {
		g := &j.spec.TaskGroups[i]
		for _, r := range j.spec.VolumeRequests(g) {
			for index, name := range r.Names(g.Count) {
				suffix := ""
				if r.PerAlloc {
					suffix = fmt.Sprintf("[%d]", index)
				}
				needs = append(needs, s.volumeNeeds(j, g, r, name, j.clientsOf(g.Name, suffix))...)
			}
		}
		if !j.object.Started {
			needs = append(needs, directoryNeeds(g, j.clientsOf(g.Name, ""))...)
		}
	}
	return needs
}

// clientsOf returns the clients that run the allocations of a group whose names have a suffix. For a name that is not
// running, it returns the client that ran it last.
func (j *nomadJob) clientsOf(group, suffix string) (names []string) {
	last := map[string]nomadAlloc{}
	running := map[string]bool{}
	for _, a := range j.allocs {
		switch {
		case a.TaskGroup != group || !strings.HasSuffix(a.Name, suffix) || a.DeploymentStatus.Canary:
		case a.runs() || state.OnEveryNode(j.Type):
			names, running[a.Name] = append(names, a.NodeName), true
		case a.CreateIndex >= last[a.Name].CreateIndex:
			last[a.Name] = a
		}
	}

	for name, a := range last {
		if !running[name] {
			names = append(names, a.NodeName)
		}
	}
	return distinct(names)
}

// volumeNeeds returns the advice for one volume. used names the clients on which the group has mounted it.
func (s *storage) volumeNeeds(j *nomadJob, g *state.TaskGroup, r state.VolumeRequest, name string,
	used []string) []state.Prerequisite {
	var existing []api.VolumeView
	for _, v := range s.volumes {
		mountable := v.Type == api.VolumeTypeHost || v.Namespace == j.Namespace ||
			slices.Contains(v.SharedWith, j.Namespace)
		if v.Name == name && mountable && !v.Deleted {
			existing = append(existing, v)
		}
	}

	switch {
	case !r.Named() && r.Type != state.VolumeTypeCSI:
		return s.hostVolumeNeeds(j, name, used, existing)
	case j.object.Started:
		return nil
	case r.Named() && !j.volumeDriver && inVolumesOption(g, name):
		return advice("In Nomad, %q in `volumes` is a directory of the task on %s. In Drover it is a named volume, "+
			"which starts empty, outlives the allocation and is shared by the jobs of the namespace. For a directory "+
			"of the task, write %q.", name, onClients(used), "./"+name)
	case r.Named():
		return advice("The data of Docker volume %q is on %s, and Drover does not read Docker's volumes. Before you "+
			"start the job, copy its directory (see `docker volume inspect`) into a volume of that name with %s.",
			name, onClients(used), wording.InlineCommand("volume import", j.Namespace, name))
	case slices.ContainsFunc(existing, func(v api.VolumeView) bool { return v.CSI != nil }):
		return nil
	}

	return append(advice("The data of CSI volume %q is with its storage provider. Start the plugin's jobs, stop the "+
		"volume's users in Nomad, and register it with its external_id (see `drover volume register --help`).", name),
		duplicates(existing, nil)...)
}

func (s *storage) hostVolumeNeeds(j *nomadJob, name string, used []string,
	existing []api.VolumeView) (needs []state.Prerequisite) {
	var declaring, moved []string
	for _, c := range s.clients {
		if _, has := c.HostVolumes[name]; has {
			declaring = append(declaring, c.Name)
		}
	}
	for _, v := range existing {
		if v.Type == api.VolumeTypeHost {
			moved = append(moved, v.NodeNames...)
		}
	}

	holders := used
	if len(holders) == 0 {
		holders = distinct(declaring)
	}
	if len(holders) == 0 && !s.unread { // Nomad forgets a client some time after it has left
		holders = moved
	}
	if j.object.Started {
		return duplicates(existing, holders)
	}

	for _, holder := range without(holders, moved) {
		needs = append(needs, s.moveClient(holder, name))
	}
	return slices.Concat(needs, s.uncertainty(name, used, holders, declaring), duplicates(existing, holders),
		s.sharing(j.Namespace, name, existing))
}

// moveClient returns the advice for a host volume on a client that does not offer it in Drover yet.
func (s *storage) moveClient(client, name string) (p state.Prerequisite) {
	var volume nomadHostVolume
	where := client
	for _, c := range s.clients {
		if v, has := c.HostVolumes[name]; has && c.Name == client {
			volume, where = v, client+", in "+v.Path
			if c.Status != state.NodeStatusReady {
				where += " (the client is " + c.Status + ")"
			}
		}
	}

	p.Summary = fmt.Sprintf("The data of volume %q is on Nomad client %s. Move that client to Drover before you "+
		"start the job. ", name, where)
	if volume.ID == "" {
		p.Summary += "`drover config convert` keeps its host_volume block."
		return p
	}

	file := hclwrite.NewEmptyFile()
	block := file.Body().AppendNewBlock("client", nil).Body().AppendNewBlock("host_volume", []string{name}).Body()
	block.SetAttributeValue("path", cty.StringVal(volume.Path))
	if volume.ReadOnly {
		block.SetAttributeValue("read_only", cty.True)
	}
	p.Summary += "It is a dynamic host volume, so keep the directory when you remove Nomad, and add to the converted " +
		"configuration:"
	p.Config = string(file.Bytes())
	return p
}

// uncertainty returns a warning if the data of a host volume was not found, or if several clients could have it.
func (s *storage) uncertainty(name string, used, holders, declaring []string) []state.Prerequisite {
	const remedy = "Declare it only on the nodes with the right data until the job has started; its allocations then " +
		"stay there."

	switch others := without(declaring, holders); {
	case len(holders) == 0 && s.unread:
		return advice("The client that holds the data of volume %q is unknown, because Nomad's nodes cannot be read. "+
			"Repeat the command with a management token before you start the job.", name)
	case len(holders) == 0:
		return advice("No client that Nomad knows has volume %q. Find the machine with its data, and declare the "+
			"directory there as a host_volume before you start the job.", name)
	case len(others) > 0:
		return advice("Volume %q is also declared on %s, where the job does not use it and its data may differ. %s",
			name, onClients(others), remedy)
	case len(used) == 0 && len(holders) > 1:
		return advice("Volume %q is declared on %s, and no allocation shows which of them the job has used. %s",
			name, onClients(holders), remedy)
	}
	return nil
}

// duplicates warns about Drover's volumes that have the name of one of Nomad's, but are not its directory on a holder.
func duplicates(existing []api.VolumeView, holders []string) (needs []state.Prerequisite) {
	for _, v := range existing {
		nodes := without(append([]string{v.NodeName}, v.NodeNames...), []string{""})
		remedy := "delete it with " + wording.InlineCommand("volume delete", v.Namespace, v.Name)
		if v.Type == api.VolumeTypeHost {
			nodes, remedy = without(nodes, holders), "remove its host_volume block there"
			if len(nodes) == 0 {
				continue
			}
		}

		where := ""
		if len(nodes) > 0 {
			where = " on " + cli.Join(nodes)
		}
		needs = append(needs, advice("Warning: duplicate volume name. Drover has another volume %q (type %s)%s, so "+
			"the job can run without its data from Nomad. Unless that volume has the data, %s.",
			v.Name, v.Type, where, remedy)...)
	}
	return needs
}

// sharing returns advice if a host volume belongs to another namespace, or will once the jobs have started.
func (s *storage) sharing(namespace, name string, existing []api.VolumeView) []state.Prerequisite {
	mounts := func(use state.VolumeUse) bool { return use.Name == name && !use.Named }
	owner := namespace
	for _, j := range slices.Backward(s.jobs) {
		if slices.ContainsFunc(j.spec.VolumeUses(), mounts) {
			owner = j.Namespace
		}
	}
	for _, v := range existing {
		if slices.Contains(v.SharedWith, namespace) {
			return nil
		}
		if v.Type == api.VolumeTypeHost && !v.Unclaimed {
			owner = v.Namespace
		}
	}

	if owner == namespace {
		return nil
	}
	return advice("Namespace %s uses volume %q too, and a volume has one owner in Drover. Once that namespace owns "+
		"it, run %s.", owner, name,
		wording.InlineCommand("volume share --with "+wording.ShellQuote(namespace), owner, name))
}

// inVolumesOption reports whether a task's volumes option has a named volume. Without a volume_driver, Nomad resolves
// that name as a path in the task's directory.
func inVolumesOption(g *state.TaskGroup, name string) bool {
	return slices.ContainsFunc(g.Tasks, func(t state.Task) bool {
		return slices.ContainsFunc(volumeEntries(t), func(entry string) bool {
			return state.DockerVolume(entry) == name
		})
	})
}

func volumeEntries(t state.Task) (entries []string) {
	list, _ := t.Config["volumes"].([]any)
	for _, entry := range list {
		entries = append(entries, fmt.Sprint(entry))
	}
	return entries
}

// directoryNeeds returns the advice for a group's data that is in no volume.
func directoryNeeds(g *state.TaskGroup, used []string) (needs []state.Prerequisite) {
	if g.EphemeralDisk.Sticky || g.EphemeralDisk.Migrate {
		needs = advice("The sticky ephemeral disk of group %q is on %s, and starts empty in Drover. To keep its data, "+
			"copy alloc/data and each task's local directory before Nomad deletes the stopped allocation.",
			g.Name, onClients(used))
	}

	var paths []string
	for _, t := range g.Tasks {
		for _, entry := range volumeEntries(t) {
			source, _, _ := strings.Cut(entry, ":")
			paths = append(paths, source)
		}
		for _, mount := range append(objectsIn(t.Config, "mount"), objectsIn(t.Config, "mounts")...) {
			paths = append(paths, fmt.Sprint(mount["source"]))
		}
	}
	if paths = slices.DeleteFunc(paths, holdsNoData); len(paths) > 0 {
		needs = append(needs, advice("Group %q mounts %s from %s. Other nodes lack that data, so start the job only "+
			"after the move, with a constraint on ${node.unique.name}.",
			g.Name, cli.Join(distinct(paths)), onClients(used))...)
	}
	return needs
}

// holdsNoData reports whether the source of a mount is not a host path, or is one that every machine provides.
func holdsNoData(source string) bool {
	system := []string{"/dev", "/proc", "/sys", "/run", "/var/run", "/etc/localtime", "/etc/timezone"}
	return !path.IsAbs(source) || source == "/" ||
		slices.ContainsFunc(system, func(dir string) bool { return strings.HasPrefix(source+"/", dir+"/") })
}

func onClients(names []string) string {
	switch len(names) {
	case 0:
		return "the client that last ran it (Nomad has no allocation that names one)"
	case 1:
		return "Nomad client " + names[0]
	}
	return "Nomad clients " + cli.Join(names)
}

// without returns the distinct names that are not excluded.
func without(names, excluded []string) []string {
	return slices.DeleteFunc(distinct(names), func(name string) bool { return slices.Contains(excluded, name) })
}
