package apiserver

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestNomadPolicyMustGrantHostVolumes(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		p := granting("default", api.CapSubmitJob)
		p.Semantics = state.SemanticsNomad
		p.HostVolumes = []state.HostVolumeRule{{Name: "certs", Access: state.AccessRead}}
		writableBlock := jobWithVolume("default", "certs", false)
		writableBlock.TaskGroups[0].Tasks[0].VolumeMounts[0].ReadOnly = true

		for name, job := range map[string]*state.Job{
			"granted":        jobWithVolume("default", "certs", true),
			"writable":       jobWithVolume("default", "certs", false),
			"writable block": writableBlock,
			"unlisted":       jobWithVolume("default", "keys", true),
		} {
			wantAllowed(t, name, h.callWith("job.register", p).checkMounts(job), name == "granted")
		}
	})
}

func TestVolumeDataRequiresAnOwnerAndAGrant(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		for name, tt := range map[string]struct{ owner, semantics string }{
			"own":                          {"default", ""},
			"without an owner":             {"", ""},
			"only task files are readable": {"bank", ""},
			"no rule in a Nomad policy":    {"default", state.SemanticsNomad},
		} {
			p := granting("default", api.CapReadFS, api.CapCSIReadVolume)
			p.Semantics = tt.semantics
			c := h.callWith("volume.export data", p, granting("bank", api.CapReadFS))
			e := &volumeEntry{kind: api.VolumeTypeCreated, owner: &state.VolumeOwner{Name: "data", Namespace: tt.owner}}
			wantAllowed(t, name, c.checkDataAccess(e, false), name == "own")
		}

		h.volumeNode()
		c := h.callWith("volume.assign certs", granting("default", api.CapCSIWriteVolume))
		wantAllowed(t, "changing a host volume without an owner", errOf(c.writableVolume(h.current())), false)
	})
}

func TestJobsNeedCSICapabilities(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		user := jobWithVolume("default", h.csiVolume("data"), false)
		jobs := map[api.Capability]*state.Job{api.CapCSIMountVolume: user, api.CapCSIRegisterPlugin: pluginJob()}
		for need, job := range jobs {
			for has := range jobs {
				c := h.callWith("job.register", granting("default", api.CapSubmitJob, has))
				wantAllowed(t, job.ID+" with "+string(has), c.checkCSI(job), has == need)
			}
		}
	})
}

func TestCSISourcesRequireTheirOwnersNamespace(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.csiVolume("data")
		h.must(state.PutNamespace{Namespace: &state.Namespace{Name: "team-restricted",
			Capabilities: &state.NamespaceCapabilities{DisableHostAccess: true}}})
		c := h.callWith("csi.volume.create", granting("team*", api.CapCSIWriteVolume))

		for name, v := range map[string]*state.Volume{
			"empty":      {Namespace: "team", CSI: &state.CSIVolume{}},
			"clone":      {Namespace: "team", CSI: &state.CSIVolume{CloneID: "vol-data"}},
			"snapshot":   {Namespace: "team", CSI: &state.CSIVolume{SnapshotID: "snap-1"}},
			"registered": {Namespace: "team", CSI: &state.CSIVolume{Registered: true}},
			"restricted": {Namespace: "team-restricted", CSI: &state.CSIVolume{}},
		} {
			v.CSI.PluginID = h.csiPlugin()
			wantAllowed(t, name, c.checkCSISources(h.current(), v, nil), name == "empty")
		}
	})
}
