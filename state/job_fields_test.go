package state

import (
	"cmp"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state/feature"
)

// fieldEffect is what changing a field of a job does to its running allocations.
type fieldEffect string

const (
	replacesAllocs fieldEffect = "replaces allocations"
	updatesInPlace fieldEffect = "updates allocations in place"
	leaderOnly     fieldEffect = "is read by the leader alone"
	setByCluster   fieldEffect = "is set by the cluster"
	likeParent     fieldEffect = "" // the same as for the enclosing field
)

// jobFields lists every field of Job and its nested types with its effect and the feature level that it requires. A
// nested field also requires the level of the fields that enclose it.
var jobFields = []struct {
	owner  string
	level  int
	effect fieldEffect
	names  string
}{
	{"Job", 1, replacesAllocs, "Name Type Region Meta TaskGroups"},
	{"Job", 3, replacesAllocs, "ParentID Payload"},
	{"Job", 1, leaderOnly, "Namespace ID Datacenters NodePool Priority AllAtOnce Constraints"},
	{"Job", 2, leaderOnly, "Affinities Spreads"},
	{"Job", 3, leaderOnly, "Periodic ParameterizedJob DispatchIdempotencyToken DependsOn KeepFor"},
	{"Job", 1, setByCluster, "Stop Purge Version SubmitTime CreateIndex ModifyIndex JobModifyIndex Blocked"},
	{"Job", 3, setByCluster, "Rollout Reason VersionTag Runs StartIndex Stack SubmittedBy"},
	{"Job", 4, setByCluster, "Scaled"},
	{"Job", 5, setByCluster, "Replaces Cause PurgeIndex"},
	{"Job", 6, setByCluster, "ReplacedBy Defaults Origin PodVariables PolicyChanged AdoptedPods Hold OneOff"},
	{"Job", 7, setByCluster, "ImagePlatforms ScheduleOf TriedImages"},
	{"Job", 8, setByCluster, "FailFastRequested DeclaredCounts Paused ClosesRoutedPorts NetworksClosed"},
	{"Job", 8, setByCluster, "PortsOnAllAddresses KeptInternal"},
	{"Job", 5, leaderOnly, "Multiregion RegionalCopy"},
	{"Multiregion", 5, likeParent, "Strategy Regions"},
	{"MultiregionStrategy", 5, likeParent, "MaxParallel OnFailure"},
	{"MultiregionRegion", 5, likeParent, "Name Count Datacenters NodePool Meta"},
	{"RegionalCopy", 5, likeParent, "Regions Digest"},
	{"Periodic", 3, likeParent, "Spec Specs TimeZone ProhibitOverlap Overlap Enabled"},
	{"ParameterizedJob", 3, likeParent, "Payload MetaRequired MetaOptional"},
	{"Dependency", 3, likeParent, "Job Group Condition"},
	{"Dependency", feature.Docker, likeParent, "Ordered"},
	{"Constraint", 1, likeParent, "LTarget RTarget Operand"},
	{"Affinity", 2, likeParent, "LTarget RTarget Operand Weight"},
	{"Spread", 2, likeParent, "Attribute Weight SpreadTarget"},
	{"SpreadTarget", 2, likeParent, "Value Percent"},

	{"TaskGroup", 1, replacesAllocs, "Name Meta Networks RestartPolicy EphemeralDisk Tasks"},
	{"TaskGroup", 3, replacesAllocs, "Volumes ShutdownDelay"},
	{"TaskGroup", 3, updatesInPlace, "Migrate Services MaxRunDuration"},
	{"TaskGroup", 5, replacesAllocs, "FailOnTimeout"},
	{"TaskGroup", 1, leaderOnly, "Count Constraints ReschedulePolicy Update"},
	{"TaskGroup", 2, leaderOnly, "Affinities Spreads"},
	{"TaskGroup", 3, leaderOnly, "DependsOn Disconnect MaxParallel"},
	{"TaskGroup", 4, leaderOnly, "Scaling Ordered"},
	{"TaskGroup", 4, replacesAllocs, "Singleton"},
	{"TaskGroup", feature.PodBlock, replacesAllocs, "Pod"},
	{"TaskGroup", feature.Releases, leaderOnly, "Schedule"},
	{"GroupSchedule", feature.Releases, likeParent, "Cron TimeZone"},
	{"Pod", feature.PodBlock, likeParent, "TemplateHash FSGroup FSGroupChange RestartPolicy TerminationLogs Volumes"},
	{"PodVolume", feature.PodBlock, likeParent, "Name Type SizeMB"},
	{"Pod", feature.PodBlock, leaderOnly, "Checksum"},
	{"Scaling", 4, likeParent, "Min Max Enabled Policy"},
	{"ScalingPolicy", 4, likeParent, "CPU Memory MilliRequests Latency Metrics Cooldown Idle"},
	{"ScalingMetric", 4, likeParent, "Name PortLabel Path Labels MilliTarget"},
	{"Network", 1, likeParent, "ReservedPorts DynamicPorts"},
	{"Network", 3, likeParent, "Mode Hostname DNS AllowFrom"},
	{"Network", 5, likeParent, "Subdomain"},
	{"Network", 6, likeParent, "DockerDNS"},
	{"Port", 1, likeParent, "Label Value To"},
	{"Port", 3, likeParent, "HostNetwork"},
	{"Port", 6, likeParent, "Protocol"},
	{"DNSConfig", 3, likeParent, "Servers Searches Options"},
	{"RestartPolicy", 1, likeParent, "Attempts Interval Delay Mode"},
	{"RestartPolicy", 3, likeParent, "RenderTemplates"},
	{"RestartPolicy", feature.Docker, likeParent, "OnFailure"},
	{"ReschedulePolicy", 1, likeParent, "Attempts Interval Delay DelayFunction MaxDelay Unlimited"},
	{"UpdateStrategy", 1, leaderOnly, "MaxParallel"},
	{"UpdateStrategy", 3, leaderOnly, "ProgressDeadline Canary AutoPromote AutoRevert Stagger MaxSurge"},
	{"UpdateStrategy", 5, leaderOnly, "Recreate ImmediateAccess"},
	{"UpdateStrategy", feature.FailFast, leaderOnly, "FailFast"},
	{"UpdateStrategy", feature.Docker, leaderOnly, "NoFallback"},
	{"UpdateStrategy", feature.Releases, leaderOnly, "FallBackTogether"},
	{"UpdateStrategy", feature.UpdateSnapshots, leaderOnly, "Snapshot RevertData"},
	{"UpdateStrategy", feature.NewerImages, leaderOnly, "NewerImages ImageAge"},
	{"UpdateStrategy", 3, updatesInPlace, "HealthCheck MinHealthyTime HealthyDeadline"},
	{"MigrateStrategy", 3, likeParent, "MaxParallel HealthCheck MinHealthyTime HealthyDeadline"},
	{"EphemeralDisk", 1, likeParent, "SizeMB"},
	{"EphemeralDisk", 3, likeParent, "Sticky Migrate"},
	{"VolumeRequest", 3, likeParent, "Name Type Source ReadOnly Sticky PerAlloc AccessMode AttachmentMode"},
	{"VolumeRequest", 4, likeParent, "MountOptions"},
	{"VolumeRequest", 4, likeParent, "At"},
	{"VolumeRequest", 4, leaderOnly, "CapacityMB Replicas ReplicationInterval FailoverAfter Snapshots"},
	{"VolumeRequest", 5, leaderOnly, "MaxLoss Backup"},
	{"VolumeRequest", 5, likeParent, "Group"},
	{"VolumeRequest", 6, likeParent, "Create"},
	{"VolumeRequest", 6, leaderOnly, "FormerSources Origin NoHostVolume"},
	{"VolumeMount", 6, likeParent, "CopyFrom"},
	{"SnapshotSchedule", 4, likeParent, "Every Cron Keep"},
	{"CSIMountOptions", 4, likeParent, "FSType MountFlags"},
	{"Disconnect", 3, likeParent, "LostAfter StopOnClientAfter Replace Reconcile"},

	{"Task", 1, replacesAllocs, "Name Driver User Config Env Meta Resources RestartPolicy LogConfig Leader"},
	{"Task", 1, replacesAllocs, "KillTimeout KillSignal"},
	{"Task", 3, replacesAllocs, "Templates VolumeMounts Lifecycle ShutdownDelay DispatchPayload Artifacts"},
	{"Task", 3, updatesInPlace, "Services"},
	{"Task", 1, leaderOnly, "Constraints"},
	{"Task", 2, leaderOnly, "Affinities"},
	{"Task", 4, leaderOnly, "Actions ScalingPolicies"},
	{"Task", 4, replacesAllocs, "CSIPlugin Identities"},
	{"Task", 5, replacesAllocs, "Probes PreStop ExpandEnv"},
	{"Task", 6, leaderOnly, "BeforeDeploy"},
	{"BeforeDeploy", 6, leaderOnly, "Command Timeout"},
	{"Probe", 5, likeParent, "Kind Type PortLabel Path Protocol Header GRPCService Command Args"},
	{"Probe", 5, likeParent, "InitialDelay Interval Timeout SuccessThreshold FailureThreshold"},
	{"Probe", feature.Docker, likeParent, "StartPeriod StartInterval FromImage"},
	{"PreStop", 5, likeParent, "Command Args Sleep"},
	{"WorkloadIdentity", 4, likeParent, "Name Audience Env File Filepath TTL ChangeMode ChangeSignal"},
	{"CSIPluginConfig", 4, likeParent, "ID Type MountDir StagePublishBaseDir HealthTimeout"},
	{"TaskScaling", 4, likeParent, "Type Min Max Enabled"},
	{"Action", 4, likeParent, "Name Command Args"},
	{"Resources", 1, likeParent, "CPU MemoryMB"},
	{"Resources", 2, likeParent, "MilliCores Cores MemoryMaxMB Devices"},
	{"Resources", 4, leaderOnly, "Resize"},
	{"RequestedDevice", 2, likeParent, "Name Count Constraints"},
	{"RequestedDevice", 2, leaderOnly, "Affinities"},
	{"LogConfig", 1, likeParent, "MaxFiles MaxFileSizeMB Disabled"},
	{"Template", 3, likeParent, "SourcePath DestPath EmbeddedTmpl ChangeMode ChangeSignal ChangeScript Splay Perms"},
	{"Template", 3, likeParent, "Uid Gid LeftDelim RightDelim Envvars Once ErrMissingKey Wait"},
	{"Template", 5, likeParent, "Directory"},
	{"TemplateScript", 3, likeParent, "Command Args Timeout FailOnError RunOnFirstRender"},
	{"TemplateQuiescence", 3, likeParent, "Min Max"},
	{"VolumeMount", 3, likeParent, "Volume Destination ReadOnly PropagationMode"},
	{"VolumeMount", 5, likeParent, "SubPath"},
	{"VolumeMount", feature.ImageDefaults, likeParent, "CopyFromImage"},
	{"Lifecycle", 3, likeParent, "Hook Sidecar"},
	{"Lifecycle", 5, likeParent, "After"},
	{"DispatchPayload", 3, likeParent, "File"},
	{"Artifact", 3, likeParent, "GetterSource GetterOptions GetterHeaders GetterMode GetterInsecure"},
	{"Artifact", 3, likeParent, "RelativeDest Chown"},

	{"Service", 3, likeParent, "Name Provider PortLabel Tags CanaryTags Meta CanaryMeta AddressMode Address"},
	{"Service", 3, likeParent, "OnUpdate TaskName Checks Listen Sticky Weights Connect Ingress"},
	{"Service", 4, likeParent, "Aliases"},
	{"Service", 5, likeParent, "Locality Failover Export Headless PublishNotReady"},
	{"ServiceCheck", 3, likeParent, "Name Type Path Method Body Header Protocol PortLabel AddressMode Command Args"},
	{"ServiceCheck", 3, likeParent, "TaskName GRPCService GRPCUseTLS TLSServerName TLSSkipVerify Interval Timeout"},
	{"ServiceCheck", 3, likeParent, "InitialStatus OnUpdate Notes CheckRestart"},
	{"ServiceCheck", 3, likeParent, "SuccessBeforePassing FailuresBeforeCritical FailuresBeforeWarning"},
	{"CheckRestart", 3, likeParent, "Limit Grace IgnoreWarnings"},
	{"Service", feature.PodBlock, likeParent, "Selector"},
	{"ServiceSelector", feature.PodBlock, likeParent, "Index Labels Port"},
	{"Pod", feature.PodBlock, leaderOnly, "Labels Ports DNSName Hooks"},
	{"ServiceWeights", 3, likeParent, "Passing Warning"},
	{"Ingress", 3, likeParent, "Hosts Path TLS Redirect Timeout Sticky Canary Port"},
	{"Ingress", feature.IngressOptions, likeParent, "RedirectFrom Middlewares"},
	{"Connect", 3, likeParent, "SidecarService"},
	{"SidecarService", 3, likeParent, "Proxy"},
	{"SidecarProxy", 3, replacesAllocs, "Upstreams"},
	{"Upstream", 3, likeParent, "DestinationName DestinationNamespace LocalBindAddress LocalBindPort"},
}

// companionFields maps the fields that do not raise the feature level themselves to the field that they occur with.
var companionFields = map[string]string{
	"Payload":                               "ParentID",
	"DispatchIdempotencyToken":              "ParentID",
	"TaskGroups.Tasks.DispatchPayload.File": "ParentID",
	"TaskGroups.EphemeralDisk.Migrate":      "TaskGroups.EphemeralDisk.Sticky",
}

// agentFeatures has, for each level, the method that names a group's setting which the agents below that level
// ignore. From level 8 on, a filter in package sched must keep the group off them.
var agentFeatures = map[int]func(*TaskGroup) string{
	feature.Pods:   (*TaskGroup).PodFeature,
	feature.Docker: (*TaskGroup).DockerFeature,
}

// networkTableFields reach all nodes through the network table, so it does not matter which agent runs the allocation.
var networkTableFields = []string{
	"Services.Locality", "Services.Failover", "Services.Export", "Ingress.RedirectFrom", "Ingress.Middlewares",
	"Services.Selector", "Selector.Index", "Selector.Labels", "Selector.Port",
}

// jobField is a field of Job at any depth.
type jobField struct {
	path   string // Go names, separated by dots
	row    string // path of its row in fields.txt
	level  int
	effect fieldEffect
}

// fieldRow is a row of the decode table in fields.txt.
type fieldRow struct {
	kind string   // the type column
	keys []string // the JSON names; "=" is the name in PascalCase
}

// TestJobFields checks every field of Job, so that a new field cannot be forgotten in the job file parser, the diff,
// the feature level, the comparison of versions or the filter for older agents.
func TestJobFields(t *testing.T) {
	rows := readFieldRows(t)
	visited := map[string]bool{}
	var walk func(parent jobField, owner reflect.Type)
	walk = func(parent jobField, owner reflect.Type) {
		for _, field := range reflect.VisibleFields(owner) {
			visited[owner.Name()+"."+field.Name] = true
			f, listed := describeField(parent, owner.Name(), field.Name)
			if !listed {
				t.Errorf("%s.%s is not listed in jobFields", owner.Name(), field.Name)
				continue
			}
			if f.row = findFieldRow(rows, parent.row, field); f.row == "" {
				t.Errorf("%s has no row named %q in fields.txt", f.path, parseDiffTag(field).name)
				continue
			}
			if nested := nestedStruct(field.Type); nested != nil && f.effect != setByCluster {
				walk(f, nested)
			} else {
				checkJobField(t, f)
			}
		}
	}
	walk(jobField{row: "job"}, reflect.TypeFor[Job]())
	for _, entry := range jobFields {
		for _, name := range strings.Fields(entry.names) {
			if !visited[entry.owner+"."+name] {
				t.Errorf("jobFields lists %s.%s, which was not found", entry.owner, name)
			}
		}
	}
}

// checkJobField sets one field and checks the resulting effect, diff and feature level.
func checkJobField(t *testing.T, f jobField) {
	t.Helper()
	before, after := &Job{TaskGroups: make([]TaskGroup, 1)}, &Job{TaskGroups: make([]TaskGroup, 1)}
	editField(reflect.ValueOf(before), f.path, func(reflect.Value) {})
	editField(reflect.ValueOf(after), f.path, setNonZero)

	want := f.effect
	if f.path == "TaskGroups.Tasks.Services.TaskName" {
		want = leaderOnly // AllServices overwrites it with the name of the enclosing task
	}
	if got := effectOf(before, after); got != want {
		t.Errorf("%s %s, but jobFields says that it %s", f.path, got, want)
	}
	if f.effect == setByCluster {
		return
	}
	if len(DiffJobs(before, after)) == 0 {
		t.Errorf("the diff does not show a change of %s", f.path)
	}
	if companion := companionFields[f.path]; companion != "" {
		editField(reflect.ValueOf(after), companion, setNonZero)
	}
	if got := (RegisterJob{Job: after}).info().level; got != f.level {
		t.Errorf("%s requires feature level %d, want %d", f.path, got, f.level)
	}
	checkExcludesOlderAgents(t, f, &after.TaskGroups[0])
}

// checkExcludesOlderAgents checks that a group that sets a field is not placed on an agent that would ignore it. The
// fields below feature.Pods have separate filters.
func checkExcludesOlderAgents(t *testing.T, f jobField, g *TaskGroup) {
	t.Helper()
	inTable := slices.ContainsFunc(networkTableFields, func(end string) bool { return strings.HasSuffix(f.path, end) })
	if f.level < feature.Pods || f.effect == leaderOnly || inTable || g.Pod != nil { // pods stay on older agents
		return
	}

	if setting := agentFeatures[f.level]; setting == nil || setting(g) == "" {
		t.Errorf("agents below level %d ignore %s, but that level's method in agentFeatures does not report it; "+
			"see jobspecs/doc.go", f.level, f.path)
	}
}

// TestReleasedLevelsGainNoJobFields checks that a new field gets a new level. Update the constants after a release.
func TestReleasedLevelsGainNoJobFields(t *testing.T) {
	const releasedLevel, releasedFields = 7, 433

	count := 0
	for _, entry := range jobFields {
		if entry.level <= releasedLevel {
			count += len(strings.Fields(entry.names))
		}
	}

	if count != releasedFields {
		t.Errorf("jobFields has %d fields up to level %d, which was released with %d; a new field needs level %d",
			count, releasedLevel, releasedFields, releasedLevel+1)
	}
}

// effectOf classifies the difference between two versions of a job whose only group has no name in before.
func effectOf(before, after *Job) fieldEffect {
	switch {
	case before.SpecEqual(after):
		return setByCluster
	case !SameWork(before, after, ""):
		return replacesAllocs
	case !SameWatch(before, after, ""):
		return updatesInPlace
	}
	return leaderOnly
}

// describeField looks up a field of the type owner in jobFields.
func describeField(parent jobField, owner, name string) (f jobField, listed bool) {
	for _, entry := range jobFields {
		if entry.owner == owner && slices.Contains(strings.Fields(entry.names), name) {
			return jobField{
				path:   strings.TrimPrefix(parent.path+"."+name, "."),
				level:  max(parent.level, entry.level),
				effect: cmp.Or(entry.effect, parent.effect),
			}, true
		}
	}
	return jobField{}, false
}

// TestUIKnowsClusterFields checks that the web UI's editor does not offer a field that the cluster sets.
func TestUIKnowsClusterFields(t *testing.T) {
	source, err := os.ReadFile("../ui/src/components/submission.ts")
	if err != nil {
		t.Fatal(err)
	}

	for _, entry := range jobFields {
		for name := range strings.FieldsSeq(entry.names) {
			if entry.owner == "Job" && entry.effect == setByCluster && !strings.Contains(string(source), `"`+name+`"`) {
				t.Errorf("nonSpecFields lacks %s", name)
			}
		}
	}
}

func readFieldRows(t *testing.T) map[string]fieldRow {
	t.Helper()
	data, err := os.ReadFile("../jobspecs/fields.txt")
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]fieldRow{}
	joined := strings.ReplaceAll(string(data), "\n  ", " ") // an indented line continues its row
	for line := range strings.Lines(joined) {
		columns := strings.Split(line, "|")
		if len(columns) < 5 || line[0] == '#' {
			continue
		}
		rows[strings.TrimSpace(columns[0])] = fieldRow{
			kind: strings.TrimSpace(columns[2]),
			keys: strings.Split(strings.TrimSpace(columns[4]), ","),
		}
	}
	return rows
}

// findFieldRow returns the path of the row that has both the field's job file name and its JSON key, or "".
func findFieldRow(rows map[string]fieldRow, block string, field reflect.StructField) string {
	key, tag := jsonKey(field), parseDiffTag(field)
	if kind := rows[block].kind; tag.label && (kind == "labelled("+key+")" || kind == "labelled{"+key+"}") {
		return block
	}
	if _, jsonOnly := rows[block+"."+key]; jsonOnly {
		return block + "." + key
	}
	// Blocks that can appear in several places have top-level rows.
	for _, path := range []string{block + "." + tag.name, tag.name} {
		keys := rows[path].keys
		if slices.Contains(keys, key) || slices.Contains(keys, "=") && snakeCase(key) == tag.name {
			return path
		}
	}
	return ""
}

// nestedStruct returns the struct type that t is, points to or contains, or nil.
func nestedStruct(t reflect.Type) reflect.Type {
	switch t.Kind() {
	case reflect.Struct:
		return t
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return nestedStruct(t.Elem())
	}
	return nil
}

// editField calls edit on the field at path below v. It creates the enclosing blocks where necessary.
func editField(v reflect.Value, path string, edit func(reflect.Value)) {
	if path == "" {
		edit(v)
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		editField(v.Elem(), path, edit)
	case reflect.Slice:
		if v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		editField(v.Index(0), path, edit)
	case reflect.Map:
		element := reflect.New(v.Type().Elem()).Elem()
		editField(element, path, edit)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("x"), element)
	default:
		name, rest, _ := strings.Cut(path, ".")
		editField(v.FieldByName(name), rest, edit)
	}
}

// setNonZero gives v a value other than its zero value.
func setNonZero(v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Uint64:
		v.SetUint(1)
	default:
		populate(v)
	}
}
