package kubernetes

import (
	"cmp"
	"maps"
	"slices"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/jobspecs/sops"
	"github.com/drover-io/drover/state"
)

// MaxInputBytes limits the total size of the files of a conversion.
const MaxInputBytes = 16 << 20

const defaultNamespace = "default"

// Source is the content of a file and its name for errors.
type Source struct {
	Name string
	Text []byte
}

// Input specifies what to convert.
type Input struct {
	Files       []Source
	Namespace   string   // of objects that name none
	Skip        []string // objects as KIND/NAME, and fields by the end of their path
	DefaultCaps []string // Linux capabilities that nodes allow by default

	// Keys decrypts the files that SOPS has encrypted. Without it, their Secrets and ConfigMaps are omitted.
	Keys *sops.Keys

	// Parse parses and validates a generated file. Its error is reported at the workload. Without it, batch jobs get no
	// checksum.
	Parse func(Job) (*state.Job, error)
}

// Job is the job file of one workload.
type Job struct {
	Namespace, Name string
	File            string // a file name that is unique in the result
	HCL             []byte
}

// Variable holds the values of a Secret or a ConfigMap.
type Variable struct {
	Namespace, Path string
	Items           map[string]string
	Decrypted       bool // so no chart has generated its values
}

// Result is what a conversion generates.
type Result struct {
	Jobs      []Job      // sorted by namespace and name
	Variables []Variable // of Secrets, and of ConfigMaps that were encrypted
	Notes     []hclgen.Note
	Agent     []byte // agent configuration that the jobs require, if any

	Manifests origin.Manifests
}

// converter holds the state of one conversion.
type converter struct {
	in Input

	objects   map[objectKey]*object
	byKind    map[string][]*object // in the order of their keys
	omitted   map[objectKey]bool
	workloads []*workload

	namespaces     map[string]bool // as the objects write them, including ""
	staticClasses  map[string]bool
	classes        map[string]*object       // an Ingress for the entry point of each class
	routers        map[objectKey]int        // the number with each name
	servesAllHosts map[string]*object       // the load balancer on port 80, by namespace
	routes         []*route                 // for HTTP
	admissions     map[*workload]*admission // of those that a NetworkPolicy protects

	errors    Errors
	notes     hclgen.Notes
	prereqs   *hclgen.Prerequisites
	usedSkips map[string]bool
	work      int // see spend
}

func newConverter(in Input) *converter {
	in.Namespace = cmp.Or(in.Namespace, defaultNamespace)
	return &converter{
		in: in, objects: map[objectKey]*object{}, byKind: map[string][]*object{}, omitted: map[objectKey]bool{},
		namespaces: map[string]bool{}, staticClasses: map[string]bool{}, routers: map[objectKey]int{},
		prereqs: hclgen.NewPrerequisites(), usedSkips: map[string]bool{}, servesAllHosts: map[string]*object{},
	}
}

// Convert generates a job file for each workload. Its error is of type Errors.
func Convert(in Input) (*Result, error) {
	c := newConverter(in)

	// Without all files, references between objects would cause misleading errors.
	objects, complete := c.read()
	c.load(c.omitEncrypted(objects))
	if !complete {
		return nil, c.err()
	}
	return c.convert()
}

func (c *converter) convert() (*Result, error) {
	result := &Result{Variables: append(c.secretVariables(), c.decryptedConfigMaps()...)}
	c.findWorkloads()
	c.orderHooks()
	c.checkServiceAccounts()
	c.bindClaims()
	c.attachServices()
	c.attachPolicies()
	c.exposeServices()
	c.attachIngresses()
	c.attachHTTPRoutes()
	c.writeRoutes()
	c.attachAutoscalers()
	c.attachBudgets()

	result.Jobs = c.jobs()
	result.Manifests = c.manifests()
	c.noteUnused()
	c.noteAPIName()
	c.noteStuckRollouts()
	if err := c.err(); err != nil {
		return nil, err
	}

	result.Notes, result.Agent = c.notes.List(), c.prereqs.Config(c.in.DefaultCaps)
	return result, nil
}

func (c *converter) jobs() (jobs []Job) {
	names := map[string]int{}
	for _, w := range c.workloads {
		names[w.name]++
	}

	for _, w := range c.workloads {
		file := c.jobFile(w)
		if w.failed || c.work > maxWork {
			continue
		}

		job := Job{Namespace: w.namespace, Name: w.name, File: w.name + ".nomad.hcl"}
		if names[w.name] > 1 {
			job.File = w.namespace + "_" + job.File
		}
		c.finishJob(w, &job, file)
		jobs = append(jobs, job)
	}
	return jobs
}

// noteUnused reports the objects and the --skip flags that had no effect.
func (c *converter) noteUnused() {
	for _, o := range c.byKind["ConfigMap"] {
		if !o.used {
			c.note(o.root, "omitted, because no workload in the input uses it; for other workloads, store it with "+
				"`drover var import`")
		}
	}
	for _, o := range slices.Concat(c.byKind["PersistentVolumeClaim"], c.byKind["PersistentVolume"]) {
		if !o.used {
			c.note(o.root, "omitted, because no workload in the input mounts it")
		}
	}

	for _, skip := range c.in.Skip {
		if !c.usedSkips[skip] {
			c.notes.Add("--skip "+shorten(skip), "matches nothing in the input")
		}
	}
}

func sorted[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// unique returns the distinct elements of a list, sorted.
func unique(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }

// valueOr returns *p, or fallback if p is nil.
func valueOr[T any](p *T, fallback T) T {
	if p == nil {
		return fallback
	}
	return *p
}
