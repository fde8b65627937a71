package state

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// fill sets a value to random data that JSON can represent.
func fill(t *rapid.T, v reflect.Value, depth int) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(rapid.Bool().Draw(t, "bool"))
	case reflect.Int, reflect.Int64:
		v.SetInt(rapid.OneOf(rapid.Just(int64(0)), rapid.Int64()).Draw(t, "int"))
	case reflect.Uint64:
		v.SetUint(rapid.Uint64().Draw(t, "uint"))
	case reflect.String:
		v.SetString(rapid.SampledFrom([]string{"", "a", "ü<>&", "\x00\"\\\n", strings.Repeat("long ", 40)}).Draw(t,
			"string"))
	case reflect.Interface:
		v.Set(reflect.ValueOf(rapid.SampledFrom([]any{"x", 1.5, true, []any{"a", nil},
			map[string]any{"b": 2.0}}).Draw(t, "any")))
	case reflect.Struct:
		for i := range v.NumField() {
			fill(t, v.Field(i), depth+1)
		}
	case reflect.Pointer:
		if depth <= 1 || rapid.Bool().Draw(t, "there") {
			v.Set(reflect.New(v.Type().Elem()))
			fill(t, v.Elem(), depth)
			if v.Elem().Kind() == reflect.Slice && v.Elem().IsNil() {
				v.SetZero() // both are null in JSON
			}
		}
	case reflect.Slice:
		if n := rapid.IntRange(-1, 2).Draw(t, "elements"); n >= 0 {
			v.Set(reflect.MakeSlice(v.Type(), n, n))
			for i := range n {
				fill(t, v.Index(i), depth)
			}
		}
	case reflect.Map:
		if n := rapid.IntRange(-1, 2).Draw(t, "entries"); n >= 0 {
			v.Set(reflect.MakeMap(v.Type()))
			for i := range n {
				value := reflect.New(v.Type().Elem()).Elem()
				fill(t, value, depth)
				v.SetMapIndex(reflect.ValueOf(fmt.Sprint("key", i)), value)
			}
		}
	default:
		t.Fatalf("unsupported kind %s", v.Type())
	}
}

func pack(t testing.TB, codec packCodec, v reflect.Value) []byte {
	t.Helper()
	var p packWriter
	codec.pack(&p, v)
	if p.err != nil {
		t.Fatal(p.err)
	}
	return p.out
}

// TestPackedIsJSON checks that the packed and JSON forms of a registration decode to the same command and yield the
// same row hash.
func TestPackedIsJSON(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var c, packed, read RegisterJob
		fill(rt, reflect.ValueOf(&c).Elem(), 0)
		data := pack(t, registrationCodec(), reflect.ValueOf(c))
		if err := registrationCodec().read(newPackReader(data), reflect.ValueOf(&packed).Elem()); err != nil {
			rt.Fatal(err)
		}
		if err := unmarshalStrict(marshal(c), &read); err != nil {
			rt.Fatal(err)
		}
		if diff := cmp.Diff(read, packed); diff != "" {
			rt.Fatalf("(-JSON +packed):\n%s", diff)
		}
		if c.Job.hash() != read.Job.hash() || c.Job.hash() != packed.Job.hash() {
			rt.Fatal("hashes differ")
		}
		again := pack(t, registrationCodec(), reflect.ValueOf(packed))
		if !bytes.Equal(again, data) {
			rt.Fatal("packing again produced different bytes")
		}
	})
}

// TestPackedHashCoversEveryField checks that different jobs have different hashes.
func TestPackedHashCoversEveryField(t *testing.T) {
	seen := map[uint64]string{}
	rapid.Check(t, func(rt *rapid.T) {
		var j Job
		fill(rt, reflect.ValueOf(&j).Elem(), 1)
		text := string(marshal(&j))
		if other, known := seen[j.hash()]; known && other != text {
			rt.Fatalf("one hash:\n%s\n%s", text, other)
		}
		seen[j.hash()] = text
	})
}

func TestEncodeCompact(t *testing.T) {
	c := RegisterJob{RequestID: "r", Job: withPorts(testJob("a", 1), []int{80}, 1), EnforceIndex: true,
		JobModifyIndex: 4, Time: 4}
	encoders := map[string]func(Command) ([]byte, error){`{"Kind":"RegisterJob"`: Encode, "\x01": EncodeCompact}
	for prefix, encode := range encoders {
		data, err := encode(c)
		if err != nil || !strings.HasPrefix(string(data), prefix) {
			t.Fatalf("%q: %.40q, %v", prefix, data, err)
		}
		got, err := Decode(data)
		if err != nil || KindOf(data) != c.info().kind {
			t.Fatalf("%q: of kind %q, %v", prefix, KindOf(data), err)
		}
		if diff := cmp.Diff(Command(c), got); diff != "" {
			t.Errorf("%q (-want +got):\n%s", prefix, diff)
		}
	}
	large := c
	large.Job = testJob("b", 1)
	for range 3 {
		g := large.Job.TaskGroups[0]
		g.Name = fmt.Sprint("g", len(large.Job.TaskGroups))
		g.Meta = map[string]string{"a": strings.Repeat("x",
			maxPacked/3)}
		large.Job.TaskGroups = append(large.Job.TaskGroups, g)
	}
	if data, err := EncodeCompact(large); err != nil || isPacked(data) {
		t.Errorf("a large command was packed, or failed: %v", err)
	}
	long := c
	long.Job = testJob("b", 1)
	for i := range 3 * maxPrealloc {
		long.Job.Datacenters = append(long.Job.Datacenters, fmt.Sprint("dc", i))
		long.Job.Constraints = append(long.Job.Constraints, Constraint{LTarget: "${node.class}",
			RTarget: fmt.Sprint(i)})
	}
	var read RegisterJob
	if err := registrationCodec().read(newPackReader(pack(t, registrationCodec(), reflect.ValueOf(long))),
		reflect.ValueOf(&read).Elem()); err != nil {
		t.Error(err)
	}
	if diff := cmp.Diff(long, read); diff != "" {
		t.Errorf("long lists (-want +got):\n%s", diff)
	}
	torn := c
	torn.RequestID = "\xff"
	if data, err := EncodeCompact(torn); err != nil || isPacked(data) {
		t.Errorf("a value that JSON would alter was packed, or failed: %v", err)
	}
	odd := c
	odd.Job = testJob("b", 1)
	odd.Job.TaskGroups[0].Tasks[0].Config = map[string]any{"f": func() {}}
	if _, err := EncodeCompact(odd); !errors.Is(err, ErrInvalid) {
		t.Errorf("a value that JSON cannot represent: %v", err)
	}
	if _, err := EncodeCompact(RegisterJob{}); !errors.Is(err, ErrInvalid) {
		t.Errorf("no job: %v", err)
	}
}

// TestPackedRefuses checks that truncated and malformed packed commands are rejected with the position of the error.
func TestPackedRefuses(t *testing.T) {
	whole, err := EncodeCompact(RegisterJob{RequestID: "r", Job: testJob("a", 1), Time: 4})
	if err != nil {
		t.Fatal(err)
	}
	broken := map[string][]byte{
		"more behind it":      append(bytes.Clone(whole), 0),
		"a field twice":       {packedMark, 1, 1, 'r', 1, 1, 'r', 0},
		"a field of tomorrow": {packedMark, 99, 0},
		"neither true nor":    {packedMark, 3, 2, 0},
		"a long text":         {packedMark, 1, 200, 'r', 0},
		"a number too large":  append([]byte{packedMark, 5}, bytes.Repeat([]byte{0xff}, 11)...),
		"too much":            append([]byte{packedMark}, make([]byte, maxPacked)...),
	}
	for n := 1; n < len(whole); n++ {
		broken[fmt.Sprintf("the first %d bytes", n)] = whole[:n]
	}
	for name, data := range broken {
		if _, err := Decode(data); !errors.Is(err, ErrInvalid) && !errors.Is(err, ErrLimit) ||
			!strings.Contains(err.Error(), "byte") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzDecodePacked(f *testing.F) {
	data, err := EncodeCompact(RegisterJob{RequestID: "r", Job: withPorts(testJob("a", 1), []int{80}, 1), Time: 4})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		cmd, err := Decode(append([]byte{packedMark}, data...))
		if err != nil {
			return
		}
		if _, err := json.Marshal(cmd); err != nil {
			t.Errorf("a decoded command cannot be encoded: %v", err)
		}
	})
}

// TestPackedFieldNumbersAreStable pins the field numbers, which are stored in Raft logs. Add a new field at the end of
// its struct and of its line here; never move or remove one.
func TestPackedFieldNumbersAreStable(t *testing.T) {
	var lines []string
	known := map[reflect.Type]bool{}
	var list func(reflect.Type)
	list = func(t reflect.Type) {
		switch t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map:
			list(t.Elem())
		case reflect.Struct:
			if known[t] {
				return
			}
			known[t] = true
			line, at := t.Name()+":", len(lines)
			lines = append(lines, "")
			for i := range t.NumField() {
				line += " " + t.Field(i).Name
				list(t.Field(i).Type)
			}
			lines[at] = line
		}
	}
	list(reflect.TypeFor[RegisterJob]())
	if diff := cmp.Diff(packedFields, strings.Join(lines, "\n")); diff != "" {
		t.Errorf("fields were moved (-want +got):\n%s\nall:\n%s", diff, strings.Join(lines, "\n"))
	}
}

const packedFields = `RegisterJob: RequestID Job EnforceIndex JobModifyIndex Time Scales Submission ScaleMessage Stopped Restore Release PausesSource
Job: Namespace ID Name Type Region Datacenters NodePool Priority AllAtOnce Constraints Affinities Spreads Meta TaskGroups Stop Purge Version SubmitTime CreateIndex ModifyIndex JobModifyIndex Blocked Rollout Reason VersionTag Periodic ParameterizedJob ParentID Payload DispatchIdempotencyToken Runs DependsOn StartIndex Stack KeepFor SubmittedBy Scaled Replaces Cause PurgeIndex Multiregion RegionalCopy ReplacedBy Defaults Origin PodVariables PolicyChanged AdoptedPods OneOff Hold ImagePlatforms ScheduleOf TriedImages FailFastRequested DeclaredCounts Paused ClosesRoutedPorts NetworksClosed PortsOnAllAddresses KeptInternal
Constraint: LTarget RTarget Operand
Affinity: LTarget RTarget Operand Weight
Spread: Attribute Weight SpreadTarget
SpreadTarget: Value Percent
TaskGroup: Name Count Constraints Affinities Spreads Meta Networks RestartPolicy ReschedulePolicy Update EphemeralDisk Tasks Volumes Migrate Services ShutdownDelay DependsOn MaxRunDuration Disconnect MaxParallel Scaling Singleton Ordered FailOnTimeout Pod Schedule
Network: Mode ReservedPorts DynamicPorts Hostname DNS AllowFrom Subdomain DockerDNS
Port: Label Value To HostNetwork Protocol
DNSConfig: Servers Searches Options
RestartPolicy: Attempts Interval Delay Mode RenderTemplates OnFailure
ReschedulePolicy: Attempts Interval Delay DelayFunction MaxDelay Unlimited
UpdateStrategy: MaxParallel HealthCheck MinHealthyTime HealthyDeadline ProgressDeadline Canary AutoPromote AutoRevert Stagger MaxSurge Recreate ImmediateAccess FailFast NoFallback FallBackTogether Snapshot RevertData NewerImages ImageAge
EphemeralDisk: SizeMB Sticky Migrate
Task: Name Driver User Config Env Meta Constraints Affinities Resources RestartPolicy LogConfig Leader KillTimeout KillSignal Templates VolumeMounts Services Lifecycle ShutdownDelay DispatchPayload Artifacts Actions ScalingPolicies CSIPlugin Identities Probes PreStop ExpandEnv BeforeDeploy
Resources: CPU MilliCores Cores MemoryMB MemoryMaxMB Devices Resize
RequestedDevice: Name Count Constraints Affinities
LogConfig: MaxFiles MaxFileSizeMB Disabled
Template: SourcePath DestPath EmbeddedTmpl ChangeMode ChangeSignal ChangeScript Splay Perms Uid Gid LeftDelim RightDelim Envvars Once ErrMissingKey Wait Directory
TemplateScript: Command Args Timeout FailOnError RunOnFirstRender
TemplateQuiescence: Min Max
VolumeMount: Volume Destination ReadOnly PropagationMode SubPath CopyFromImage CopyFrom
Service: Name Provider PortLabel Tags CanaryTags Meta CanaryMeta AddressMode Address OnUpdate TaskName Checks Listen Sticky Weights Connect Ingress Aliases Locality Failover Export Headless PublishNotReady Selector
ServiceCheck: Name Type Path Method Body Header Protocol PortLabel AddressMode Command Args TaskName GRPCService GRPCUseTLS TLSServerName TLSSkipVerify Interval Timeout InitialStatus OnUpdate Notes SuccessBeforePassing FailuresBeforeCritical FailuresBeforeWarning CheckRestart
CheckRestart: Limit Grace IgnoreWarnings
ServiceWeights: Passing Warning
Connect: SidecarService
SidecarService: Proxy
SidecarProxy: Upstreams
Upstream: DestinationName DestinationNamespace LocalBindAddress LocalBindPort
Ingress: Hosts Path TLS Redirect Timeout Sticky Canary Port RedirectFrom Middlewares
ServiceSelector: Index Labels Port
Lifecycle: Hook Sidecar After
DispatchPayload: File
Artifact: GetterSource GetterOptions GetterHeaders GetterMode GetterInsecure RelativeDest Chown
Action: Name Command Args
TaskScaling: Type Min Max Enabled
CSIPluginConfig: ID Type MountDir StagePublishBaseDir HealthTimeout
WorkloadIdentity: Name Audience Env File Filepath TTL ChangeMode ChangeSignal
Probe: Kind Type PortLabel Path Protocol Header GRPCService Command Args InitialDelay Interval Timeout SuccessThreshold FailureThreshold StartPeriod StartInterval FromImage
PreStop: Command Args Sleep
BeforeDeploy: Command Timeout
VolumeRequest: Name Type Source ReadOnly Sticky PerAlloc AccessMode AttachmentMode MountOptions CapacityMB Replicas ReplicationInterval FailoverAfter Snapshots At MaxLoss Backup Group Create FormerSources Origin NoHostVolume
CSIMountOptions: FSType MountFlags
SnapshotSchedule: Every Cron Keep
MigrateStrategy: MaxParallel HealthCheck MinHealthyTime HealthyDeadline
Dependency: Job Group Condition Ordered
Disconnect: LostAfter StopOnClientAfter Replace Reconcile
Scaling: Min Max Enabled Policy
ScalingPolicy: CPU Memory MilliRequests Latency Metrics Cooldown Idle
ScalingMetric: Name PortLabel Path Labels MilliTarget
Pod: TemplateHash Checksum FSGroup FSGroupChange RestartPolicy TerminationLogs Volumes Labels Ports DNSName Hooks
PodVolume: Name Type SizeMB
GroupSchedule: Cron TimeZone
Blocked: Since Groups Reason
Rollout: Status Description Groups Fresh ModifyIndex Worked Proven Predecessors Added Overdue Before Restarted Snapshots SnapshotGroups LaterSnapshots Undone Unrestored Latest Covered
GroupRollout: Since Best Count Canaries Promoted Ready Baseline Served WasReady
Predecessor: Group Version Count Successors Removed
BeforeRun: JobID Done Waiting
UpdateSnapshot: Volume Name ID Time Unit PoolID Generation AfterStop Error FailingSince Optional Used Retaking Waived
LatestUpdate: Version Index First Target Earlier Ambiguous Ran Served PartlyServed RolledBack Restored
VersionTag: Name Description TaggedTime
Periodic: Spec Specs TimeZone ProhibitOverlap Overlap Enabled
ParameterizedJob: Payload MetaRequired MetaOptional
Runs: Until Skipped Stopped History
RunHistory: Began Processed Omitted Passed
Span: From To
GroupScale: Declared Count Override Events Tasks
ScalingOverride: Count Ceiling Since
ScalingEvent: Time Index From To By Actor Message Resize
TaskResize: Task Resource From To Unit
TaskScale: Task Resource Declared Amount Unit Time
Multiregion: Strategy Regions
MultiregionStrategy: MaxParallel OnFailure
MultiregionRegion: Name Count Datacenters NodePool Meta
RegionalCopy: Regions Digest
Origin: Kind KeepCount Edited Objects References Labels Peers Routes
OriginObject: Name Digest Via Selector Targets
OriginTerm: Key Values Not
OriginPeer: Selector
OriginRoute: Object Host Prefix EntryPoints Protected Rank Priority
PodVariable: Path Keys Index Adopted Revision
OneOff: Kind Task Version Services ReadOnly
HookHold: Hooks Version Count
ImagePlatforms: Digest Platforms Indexed
Submission: Source Format Variables VariableFlags
SnapshotRestore: Volumes Jobs KeepAs Pending Automatic Repeat Phase Problem Undecided RequestID Version Generation Started Completed CreateIndex ModifyIndex
RestoredSnapshot: Volume PoolID Name ID Time FromNode RestoredIn KeptID KeptTime
RevertedJob: Namespace ID UndoneFrom Removed Migrated Prepare KeepGroups
Preparation: ID Namespace JobID JobVersion TaskGroup Index NodeID Replaces Status CreateIndex ModifyIndex
PreparationStatus: Ready Error Failed Download
PendingRestore: Backup Snapshot Origin SavedOn Unmatched KeepAs Repeat
Release: Origin Commit Dirty Builds Overrides Extended Notes Args Inputs Variables Project DefaultName Seeds Files Generation Creator DockerNode
Build: Digest Commit Dirty Project
Project: Root Remote Subdir Path
ProjectArgs: Files EnvFiles Profiles Scale HostPaths OneGroup InPlace
Input: Kind Name Source Absent Digest Values Local Ignored Holders InSetting`

func BenchmarkPack(b *testing.B) {
	c := RegisterJob{RequestID: "r-1", Job: testJob("job-1", 1)}
	for name, encode := range map[string]func() ([]byte, error){
		"JSON":   func() ([]byte, error) { return Encode(c) },
		"packed": func() ([]byte, error) { return EncodeCompact(c) },
	} {
		data, err := encode()
		if err != nil {
			b.Fatal(err)
		}
		b.Run("encode/"+name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				_, _ = encode()
			}
			b.ReportMetric(float64(len(data)), "bytes")
		})
		b.Run("decode/"+name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				_, _ = Decode(data)
			}
		})
	}
}
