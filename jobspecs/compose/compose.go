package compose

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/jobspecs/routers"
	"github.com/drover-io/drover/state"
)

// Source is the content of a Compose file and its name for errors.
type Source struct {
	Name string
	Text []byte
}

// Input specifies what to convert.
type Input struct {
	Files    []Source // later files override earlier ones
	Dir      string   // project directory, the base of relative paths in the Compose files
	JobDir   string   // directory of the job file, the base of its relative paths
	Environ  []string // in the format of os.Environ
	EnvFiles []string // read instead of .env
	Profiles []string // profiles to enable
	OneGroup bool     // put all services in one group, so that they share a node as in Compose

	Scale map[string]int // replaces the scale of services

	// HostPaths selects what data directories outside the project become: "volumes", or "node" for the same paths on
	// the node. It is empty if the user has not chosen.
	HostPaths string
	// InPlace has the paths on the node of directories that get no volume, by their paths in the files, such as ./data.
	InPlace map[string]string
	// Apply is set if the caller runs the job, stores its secrets and fills its volumes, so that notes need not ask
	// the user to.
	Apply bool

	// Copies lists the volumes below CopyPrefix that the project's stored job mounts. KeepCopies is set if the caller
	// cannot fill others.
	Copies     []string
	KeepCopies bool
	// Stored is that job, or nil. A read-only mount that the checkout lacks keeps the files that are part of it.
	Stored *state.Job

	// Unguarded is set if the cluster is below level 8. Its leader may start an older version on a newer one's data,
	// unless the job forbids that.
	Unguarded bool

	// Kept has the inputs that the cluster keeps of the project. KeptEnvFiles lists those of EnvFiles that it was
	// applied with, and so may be missing. KeptProfiles applies unless Profiles or COMPOSE_PROFILES is set, and
	// KeptScale to the enabled services that Scale lacks.
	Kept         []api.Input
	KeptEnvFiles []string
	KeptProfiles []string
	KeptScale    map[string]int

	// Tracking describes a file of the checkout. Without it, all are Tracked. With NoLocal, the others count as
	// missing, and so do the secrets in Environ.
	Tracking func(path string) Tracking
	NoLocal  bool

	NamesFiles bool // the user has chosen Files, so COMPOSE_FILE has no effect

	DefaultCaps []string // Linux capabilities that nodes allow by default

	// Decrypt returns the plain text of an env file or a secret that SOPS has encrypted. Without it, no key fits.
	Decrypt func(name string, text []byte) ([]byte, error)
	// Recipient is the age recipient of a followed stack. A secret that is encrypted for it needs the key decrypt.
	Recipient string
	// SetCommand is the command that adds to Environ, if that is a cluster variable. An unset variable is then an
	// error, and the environments of services get these values like passwords.
	SetCommand string
}

// Result is a generated job file with the notes about its conversion.
type Result struct {
	Name  string            // name of the job
	Vars  map[string]string // values of its input variables, which are secrets
	Job   []byte
	Notes []Note
	Agent []byte // agent configuration that the job requires, if any
	Fills []Fill

	// Extended is set if a service has the key x-drover.
	Extended bool
	// DefaultName is set if nothing names the project, so that it has the name of its directory.
	DefaultName bool

	// Builds lists the images that the caller has to build. Only Input.Apply produces them.
	Builds []Build

	// Values holds the items of the cluster variables that the job reads. Their paths are placeholders, as in
	// api.ProjectValues. Inputs is for that too, and Kept names the inputs that were taken from Input.Kept. Only
	// Input.Apply produces them.
	Values map[string]map[string]string
	Inputs []api.Input
	Kept   []string

	// Profiles and Scale have the values that were used.
	Profiles []string
	Scale    map[string]int

	// Mounts lists the mounts of the project's paths.
	Mounts []Mount
	// Embedded lists the paths whose files are part of the job. Only Input.Apply produces it.
	Embedded []Embedded

	// UsesDocker lists the services that mount docker.sock, which the job omits.
	UsesDocker []string

	// KnowsTraefik is set if the project has a Traefik service, and its whole configuration was read.
	KnowsTraefik bool
}

// Fill is the initial content of a volume.
type Fill struct {
	Volume string
	Source string // absolute path of a file or directory on this machine
	Path   string // of Source in the volume

	// Copied has the contents of the files that the job's templates keep up to date, by their paths in the volume.
	Copied map[string]string
	// InJob is set if that includes all files, so that the fill adds only owners, modes and empty directories.
	InJob bool
}

// Note describes a difference between the Compose files and the job file.
type Note struct {
	At   string   // the affected keys: "web.build, api.build"
	Text string   // what differs and what to do about it
	Run  []string // suggested commands
}

// Convert generates a job file from a Compose project.
func Convert(ctx context.Context, in Input) (*Result, error) {
	in.Files = slices.Clone(in.Files)
	for i := range in.Files {
		if err := in.Files[i].decode(); err != nil {
			return nil, err
		}
	}
	return in.convert(ctx)
}

// convert is like Convert for files that are decoded.
func (in Input) convert(ctx context.Context) (*Result, error) {
	v := in.newVariables()
	p, err := in.load(ctx, v)
	if err != nil {
		return nil, err
	}
	c := &converter{
		in: in, project: p, variables: v, files: map[string][]embeddedFile{}, prereqs: hclgen.NewPrerequisites(),
		values: map[string]map[string]string{}, copies: map[string]pathCopy{},

		passwordTexts: map[string]bool{},
		linkAliases:   linkAliases(p.Services), publishers: publishers(p.Services), hostOwners: map[string]string{},
	}
	names := in.order(p)
	if len(names) == 0 {
		return nil, c.noServicesError()
	}

	c.noteUnset()
	c.refuseEncryptedNames()
	for _, name := range names {
		c.files[name] = c.embeddedFiles(p.Services[name])
	}
	c.findLinks(names)
	c.findGuards()
	c.findPools()
	if in.Apply {
		c.findPasswordTexts()
		c.storePasswords(names)
	}
	c.assignGroups(names)

	top := c.header()
	c.job(top.Block("job", p.Name))
	c.noteProject()
	c.noteVisible(top)
	job := top.Bytes()
	c.noteUndecrypted(job)
	inputs, kept := c.inputs(job)
	if err := c.refusal(); err != nil {
		return nil, err
	}

	r := &Result{
		Name: p.Name, Job: job, Agent: c.prereqs.Config(in.DefaultCaps), Fills: c.fills, Values: c.values,
		Builds: c.builds, Mounts: c.reported, KnowsTraefik: c.knowsTraefik, Extended: c.isRelease(),
		DefaultName: !v.isNamed, Profiles: p.Profiles, Scale: in.scales(p), UsesDocker: slices.Compact(c.usesDocker),
	}
	if in.Apply {
		r.Inputs, r.Kept, r.Embedded = inputs, kept, c.embedded()
	} else {
		r.Vars = v.secrets
	}
	for _, n := range c.notes.List() {
		r.Notes = append(r.Notes, Note(n))
	}
	return r, nil
}

// header starts the job file.
func (c *converter) header() *body {
	if c.in.Apply {
		top := &body{Rewrite: withSecrets}
		top.Comment("Converted from " + c.sources() + " by `drover apply`.")
		return top
	}

	top := &body{Rewrite: withVariables}
	top.Comment("Converted from " + c.sources() + " by `drover convert`.")
	c.dropUnusedValues()
	c.declare(top)
	return top
}

// converter holds the state of one conversion.
type converter struct {
	in        Input
	project   *types.Project
	variables *variables
	groups    []*group
	files     map[string][]embeddedFile // by service
	links     []link
	stored    []boundPath // see findStoredPaths
	fills     []Fill
	builds    []Build
	values    map[string]map[string]string // see Result
	reported  []Mount
	notes     hclgen.Notes
	refusals  hclgen.Notes
	copies    map[string]pathCopy // the results of copyOf, by path
	prereqs   *hclgen.Prerequisites

	outside    []string // the directories that need a value for Input.HostPaths
	usesDocker []string // see Result

	passwordTexts map[string]bool // see findPasswordTexts

	linkAliases map[string][]string // by service
	publishers  map[string][]string // services, by the port that they publish
	hostOwners  map[string]string   // services, by the host names in their x-drover

	pools map[string]poolSettings // by the name of the volume

	guards       []routers.Guard
	knowsTraefik bool // the project has a Traefik service, and its configuration was read
}

// note adds a note. Identical notes for several keys are merged.
func (c *converter) note(at, text string, run ...string) {
	var commands []string
	for _, command := range run {
		commands = append(commands, masked(command))
	}
	c.notes.Add(at, masked(text), commands...)
}

// noServicesError explains why the project has no service to convert.
func (c *converter) noServicesError() error {
	if disabled := sorted(c.project.DisabledServices); len(disabled) > 0 {
		return errors.New(c.sources() + ": all services belong to profiles; enable one, such as --profile " +
			c.project.DisabledServices[disabled[0]].Profiles[0])
	}
	return errors.New(c.sources() + ": no services are defined")
}

func (c *converter) sources() string {
	var names []string
	for _, f := range c.in.Files {
		names = append(names, filepath.Base(f.Name))
	}
	return strings.Join(names, ", ")
}

func sorted[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// noteProject adds the notes that concern the project as a whole.
func (c *converter) noteProject() {
	c.checkKeys(projectSection, reflect.ValueOf(c.project), sectionOf(projectSection))
	c.noteNetworks()
	for _, name := range sorted(c.project.DisabledServices) {
		profile := strings.Join(c.project.DisabledServices[name].Profiles, " or ")
		c.note(name+".profiles", "is omitted because it belongs to a profile: use --profile "+profile+" to include it")
	}
	c.notePlainSecrets()
}
