package state

import (
	"bytes"
	"errors"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// everyCommand returns one command of each kind, with every column filled.
func everyCommand() []Command {
	return []Command{
		InitCluster{ClusterID: "c", Time: 1},
		Lead{NodeID: "n", Time: 2},
		RaiseLevel{Term: 1, Level: 1, Time: 3},
		RegisterJob{RequestID: "r", Job: withPorts(testJob("a", 1), []int{80}, 1), EnforceIndex: true,
			JobModifyIndex: 4, Time: 4},
		StopJob{RequestID: "r", Namespace: "default", JobID: "a", Purge: true, Time: 5},
		UndeleteVolume{RequestID: "r", Settings: &Volume{Name: "v"}, ID: "d", NodeIDs: []string{"n"}, Time: 5},
		StopAlloc{RequestID: "r", AllocID: "x", Time: 6},
		RegisterNode{Node: testNode("n1"), Time: 7},
		SetNodeStatus{Term: 1, Changes: []NodeStatusChange{{NodeID: "n", Boot: 1, Status: NodeStatusDown,
			Description: "<d>"}}, Time: 8},
		DeclareNodeLost{RequestID: "r", NodeID: "n", Time: 9},
		SetEligibility{RequestID: "r", NodeID: "n", Eligibility: NodeEligible, Time: 10},
		AllowEvictions{RequestID: "r", Time: 11},
		ApproveRelay{RequestID: "r", NodeID: "n", Approved: true, Time: 11},
		TrustNamespace{Name: "shop", CreateIndex: 3, Time: 11},
		SetRelays{Term: 1, Relays: []Relay{{A: "a", B: "b", NodeID: "n"}}, Time: 11},
		RecordSnapshots{Term: 1, Namespace: "default", JobID: "web", JobVersion: 2, Volume: "data", Time: 16,
			Taken: []UpdateSnapshot{{Volume: "data", Name: "update-web-2", ID: "s"}}},
		RequestConversion{RequestID: "r", Key: "data", Time: 16,
			Conversion: VolumeConversion{Cause: ConvertForUser, CapacityMB: 64, Exact: true}},
		AdvanceConversion{Term: 1, Op: ConversionEnd, Steps: []ConversionStep{{Volume: VolumeRef{"data", 3}}},
			Problem: "full", Failed: true, Time: 16},
		NoteDirectorySize{Term: 1, Volume: VolumeRef{"data", 3}, Size: DirectorySize{DataMB: 1, Files: 2}, Time: 16},
		AbortDrain{Term: 1, NodeID: "n", StartedAt: 3, Time: 16},
		RenewPods{Term: 1, Namespace: "default", JobID: "web", Time: 16},
		StartExecJob{Namespace: "default", JobID: "web", Group: "g", Task: "t", RunID: "web/exec-1", Time: 16},
		ReportPreparations{NodeID: "n", Status: map[string]PreparationStatus{"p": {Ready: true}}, Time: 16},
		ApplyPlan{
			Term: 1, Seed: [16]byte{1, 2, 3}, Nodes: []NodeRef{{ID: "n", Generation: 1}}, Time: 12,
			Records: []PlanRecord{{
				Namespace: "default", JobID: "a", JobModifyIndex: 4, TaskGroup: "web", Atomic: true, Index: []int{0},
				Node:  []int{0},
				Ports: []int{20000}, Stop: []StopRef{{AllocID: "x", ModifyIndex: 1, Desired: DesiredStop,
					Description: "d"}},
				Reschedule: []RescheduleEvent{{Time: 1, PrevAllocID: "x", PrevNodeID: "n", Delay: 1}},
			}},
			Blocked: []BlockedChange{{Namespace: "default", JobID: "a", JobModifyIndex: 4, Blocked: &Blocked{Since: 1,
				Groups: map[string]int{"web": 1}, Reason: "r"}}},
		},
		Report{Time: 13, Nodes: []NodeReport{{NodeID: "n", Boot: 1, Seq: 1, Allocs: []AllocReport{{
			ID: "x", Status: ClientRunning, Description: "d", Tasks: map[string]TaskState{"t": {State: TaskRunning,
				Events: []TaskEvent{{Type: "Started"}}}},
		}}}}},
		SetSchedulerConfig{RequestID: "r", Config: SchedulerConfig{SchedulerAlgorithm: AlgorithmSpread},
			EnforceIndex: true, ModifyIndex: 3, Time: 15},
		UpsertNodePool{RequestID: "r", Pool: &NodePool{Name: "gpu", Description: "d",
			Meta: map[string]string{"a": "b"}}, Time: 16},
		UpdateAlerts{Term: 1, Delete: []int64{1}, Put: []Alert{{FiredAt: 2, Key: "node/node//n1"}}, Time: 16},
		ConfigureAlerts{RequestID: "r", Receivers: []AlertReceiver{{Name: AlertWebhook}}, Time: 16},
		SetLogSettings{RequestID: "r", After: 3, Settings: LogSettings{RetentionOff: true}, Time: 16},
		PutRegistryLogin{Login: RegistryLogin{Namespace: "shop", Host: "ghcr.io", Sealed: []byte("x")}, Time: 16},
		DeleteRegistryLogin{RequestID: "r", Namespace: "shop", Host: "ghcr.io", Time: 16},
		RecordImageChecks{Term: 1, Put: []ImageCheck{{Namespace: "shop", Tag: "ghcr.io/a:1", Error: "x"}}, Time: 16},
		BeginRestart{Restart: Restart{ID: "r", BatchSize: 1, Timeout: 1, Steps: []RestartStep{{Name: "a"}}}, Time: 16},
		SteerRestart{RequestID: "r", ID: "r", Resume: true, Time: 16},
		AdvanceRestart{Term: 1, ID: "r", Steps: map[int]RestartStep{0: {Status: StepActive}}, Time: 16},
		RequestFailFast{Namespace: "shop", JobID: "web", Version: 1, Time: 16},
		CloseNetworks{Namespace: "shop", JobID: "web", Time: 16},
		AllowOutbound{Allowed: true, Time: 16},
		PutStackSource{RequestID: "r", Namespace: "shop", Name: "shop", Sealed: []byte("x"), Time: 16},
		PauseStackSource{RequestID: "r", Namespace: "shop", Name: "shop", Resume: true, Time: 16},
		DeleteStackSource{RequestID: "r", Namespace: "shop", Name: "shop", Time: 16},
		RecordStackSource{Term: 1, Namespace: "shop", Name: "shop", Run: &SourceRun{ID: "a"}, Time: 16},
		PutSSOIssuer{Name: "company", Settings: SSOSettings{Kind: SSOPeople, URL: "https://id.example.com"}, Time: 16},
		DeleteSSOIssuer{RequestID: "r", Name: "company", Time: 16},
		AllowSSO{RequestID: "r", Issuer: "company", Rule: SSORule{Group: "dev", Policies: []string{"a"}}, Time: 16},
		DenySSO{RequestID: "r", Issuer: "company", Rule: SSORule{Claims: map[string]string{"a": "b"}}, Time: 16},
		UpdateTagDigests{Term: 1, Put: []TagDigest{{Key: "a", Digest: digestOf("a")}}, Delete: []string{"b"}, Time: 16},
		NameRegion{RequestID: "r", Name: "eu", IfUnset: true, Time: 16},
		PairRegion{RequestID: "r", Self: "eu", Name: "us", ClusterID: "c", Servers: []string{"a:1"}, Time: 16},
		UnpairRegion{RequestID: "r", Name: "us", Time: 16},
		UpdatePeer{Term: 2, Name: "us", PairIndex: 3, Contact: PeerContact{Status: PeerConnected}, Time: 16},
		SetBackupSettings{RequestID: "r", After: 3, Settings: BackupSettings{Location: "/mnt/backup"}, Time: 16},
		StartUpgrade{RequestID: "r", Upgrade: Upgrade{ID: "u", Files: []UpgradeFile{{Arch: "amd64"}}}, Time: 16},
		UpdateUpgrade{Term: 2, After: 3, Status: UpgradeRunning, Nodes: []UpgradeNode{{ID: "n1"}}, Time: 16},
		EndUpgrade{RequestID: "r", RollbackID: "b", Time: 16},
		ChangeBackups{Term: 2, Location: "/mnt/backup", Add: &Backup{ID: "20260102-150405"}, Time: 16},
		RestoreSnapshots{Restore: &SnapshotRestore{Volumes: []RestoredSnapshot{{Volume: "db", Name: "s"}}}, Time: 16},
		AdvanceSnapshotRestore{Term: 2, CreateIndex: 3, ModifyIndex: 4, Phase: RestoreStopping, Time: 16},
		CancelSnapshotRestore{RequestID: "r", Key: "db", Time: 16},
		StartRestores{RequestID: "r", Restores: []StartRestore{{Namespace: "default", Name: "db"}}, Time: 16},
		NoteReplacement{Pending: map[string]PendingRestore{"wal": {Snapshot: "s"}}, Replaced: "db", Time: 16},
		StartRestore{RequestID: "r", Namespace: "default", Name: "db", From: BackupVolume{Key: "db"}, Time: 16},
		CancelRestore{RequestID: "r", Key: "db", Time: 16},
		PlaceRestores{Term: 2, Restores: []RestoreRef{{Key: "db", CreateIndex: 3}}, NodeID: "n1", Time: 16},
		UpdateRestore{Term: 2, Restore: RestoreRef{Key: "db", CreateIndex: 3}, Op: RestoreDrop, Time: 16},
		NoteNodeReturn{Term: 2, NodeID: "n1", Time: 16},
		RemoveLostNodes{RequestID: "r", Time: 16},
		ActivateCluster{Time: 16},
		DeleteNodePool{RequestID: "r", Name: "gpu", Time: 17},
		PutTraefikConfig{RequestID: "r", Config: TraefikConfig{Name: "a.yml", Files: map[string]string{"a.yml": "x"},
			Middlewares: TraefikDefinitions{"zip": {"compress": "true"}}}, Time: 17},
		DeleteTraefikConfig{RequestID: "r", Name: "a.yml", Time: 17},
		CollectGarbage{Term: 1, Allocs: []string{"x"}, Jobs: []JobKey{{"default", "a"}}, Nodes: []string{"n"},
			Time: 14},
		UpsertImage{RequestID: "r", Image: testImage("a", app1), Restored: true, Time: 15},
		RemoveImage{RequestID: "r", Ref: ImageRef{Name: app1, Digest: digestOf("a")}, Force: true, Time: 16},
		HoldImages{NodeID: "n", Boot: 1, Digests: []string{digestOf("a")}, Time: 17},
		RevokeUser{Name: "carol", Time: 18},
	}
}

func TestEncodeDecode(t *testing.T) {
	for _, cmd := range everyCommand() {
		data, err := Encode(cmd)
		if err != nil {
			t.Fatal(err)
		}
		want := `{"Kind":"` + cmd.info().kind + `","Level":` + strconv.Itoa(levelOf(cmd)) + `,`
		if !strings.HasPrefix(string(data), want) {
			t.Errorf("%s starts with %.60s, want %s", cmd.info().kind, data, want)
		}
		got, err := Decode(data)
		if err != nil {
			t.Fatalf("decode %s: %v", data, err)
		}
		if diff := cmp.Diff(cmd, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", cmd.info().kind, diff)
		}
		if got, want := reflect.ValueOf(cmd).Type().Name(), cmd.info().kind; got != want {
			t.Errorf("kind %q of %s", want, got)
		}
	}
}

func TestDecodeRefuses(t *testing.T) {
	for _, tc := range []struct {
		data string
		want error
	}{
		{``, ErrInvalid},
		{`{}`, ErrInvalid},
		{`null`, ErrInvalid},
		{`{"Kind":"Lead","Level":1,"Body":{}} {}`, ErrInvalid},
		{`{"Kind":"Lead","Level":1,"Body":{}}}`, ErrInvalid},
		{`{"Kind":"Lead","Level":1,"Body":{},"More":1}`, ErrInvalid},
		{`{"Kind":"Lead","Level":1,"Body":{"Unknown":1}}`, ErrInvalid},
		{`{"Kind":"Lead","Level":1,"Body":{"Time":"now"}}`, ErrInvalid},
		{`{"Kind":"Lead","Level":1}`, ErrInvalid},
		{`{"Kind":"Lead","Level":0,"Body":{}}`, ErrInvalid},
		{`{"Kind":"Conquer","Level":1,"Body":{}}`, ErrInvalid},
		{`{"Kind":"Conquer","Level":9,"Body":{}}`, ErrLevel},
		{`{"Kind":"RegisterJob","Level":1,"Body":{"Job":{"Colour":"red"}}}`, ErrInvalid},
		{strings.Repeat(" ", MaxCommandBytes+1), ErrLimit},
	} {
		if _, err := Decode([]byte(tc.data)); !errors.Is(err, tc.want) {
			t.Errorf("decode %.80q: %v, want %v", tc.data, err, tc.want)
		}
		s := NewStore()
		before := s.Snapshot().Hash()
		if err, _ := s.Apply(9, 1, []byte(tc.data)).(error); !errors.Is(err, tc.want) {
			t.Errorf("apply %.80q: %v, want %v", tc.data, err, tc.want)
		}
		if got := s.Snapshot(); got.Index() != 9 || got.Hash() != before {
			t.Errorf("apply %.80q left index %d", tc.data, got.Index())
		}
	}
	if _, err := Encode(nil); !errors.Is(err, ErrInvalid) {
		t.Errorf("encode nothing: %v", err)
	}
	j := testJob("a", 1)
	j.TaskGroups[0].Tasks[0].Config["f"] = func() {}
	if _, err := Encode(RegisterJob{Job: j}); !errors.Is(err, ErrInvalid) {
		t.Errorf("encode a value that JSON cannot represent: %v", err)
	}
}

// TestDecodeEnvelopeKeyOrder checks that envelopes decode regardless of the order of their keys.
func TestDecodeEnvelopeKeyOrder(t *testing.T) {
	for text, want := range map[string]bool{
		`{"Kind":"Lead","Level":1,"Body":{"NodeID":"s"}}`:               true,
		`{"Kind":"Lead","Level":1,"Body": {"NodeID":"s"} }`:             true,
		`{"Level":1,"Kind":"Lead","Body":{"NodeID":"s"}}`:               true,
		`{"Kind":"Lead","Level":1,"Body":{"NodeID":"s"}}}`:              false,
		`{"Kind":"Lead","Level":1,"Body":{"NodeID":"s"},"Level":2}`:     true,
		`{"Kind":"Lead","Level":1,"Body":{"NodeID":"s"},"Kind":"Lead"}`: true,
		`{"Kind":"Lead","Level":0,"Body":{"NodeID":"s"}}`:               false,
		`{"Kind":"Lead","Level":9,"Body":{"NodeID":"s"}}`:               false,
		`{"Kind":"Lead","Level":1,"Body":}`:                             false,
		`{"Kind":"Lead","Level":1,"Body":{"Node":"s"}}`:                 false,
	} {
		cmd, err := Decode([]byte(text))
		if prefix, ok := cmd.(Lead); (err == nil) != want || want && (!ok || prefix.NodeID != "s") {
			t.Errorf("%s: %+v, %v", text, cmd, err)
		}
	}
}

func TestCommandSizeLimit(t *testing.T) {
	frame, err := Encode(StopAlloc{})
	if err != nil {
		t.Fatal(err)
	}
	for _, extra := range []int{-1, 0, 1} {
		data, err := Encode(StopAlloc{AllocID: strings.Repeat("x", MaxCommandBytes-len(frame)+extra)})
		if extra > 0 {
			if !errors.Is(err, ErrLimit) {
				t.Errorf("limit%+d: %v", extra, err)
			}
			continue
		}
		if err != nil || len(data) != MaxCommandBytes+extra {
			t.Errorf("limit%+d: %d bytes, %v", extra, len(data), err)
		}
		if _, err := Decode(data); err != nil {
			t.Errorf("limit%+d: decode: %v", extra, err)
		}
	}
}

// FuzzDecode checks that the decoder and the state machine do not panic, and that decoded commands round-trip.
func FuzzDecode(f *testing.F) {
	for _, cmd := range everyCommand() {
		data, err := Encode(cmd)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		h := newTestStore(t)
		h.place(h.job(testJob("a", 2)), 0, h.node("n1").ID)
		h.store.Apply(h.index+1, testTerm, data)
		h.store.Apply(h.index+2, testTerm, data)
		cmd, err := Decode(data)
		if _, shrunk := cmd.(RegisterNode); !shrunk { // a node may re-register with less capacity than is allocated
			checkInvariants(t, h.snap())
		}
		if err != nil {
			return
		}
		again, err := Encode(cmd)
		if err != nil {
			if errors.Is(err, ErrInvalid) { // escapes may grow, and Encode validates
				return
			}
			t.Fatal(err)
		}
		cmd2, err := Decode(again)
		if err != nil {
			t.Fatalf("decode the encoded command: %v", err)
		}
		third, err := Encode(cmd2)
		if err != nil || !bytes.Equal(again, third) {
			t.Fatalf("encoding is not stable: %s, then %s, %v", again, third, err)
		}
	})
}
