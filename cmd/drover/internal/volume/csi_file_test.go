package volume

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const csiFileHead = "id = \"pg\"\ntype = \"csi\"\nplugin_id = \"ebs\"\n"

func TestCSIFileSyntax(t *testing.T) {
	text := csiFileHead + `capacity_min = "1GiB" # {
capability { access_mode = "single-node-writer", attachment_mode = "file-system" }
mount_options { mount_flags = ["noatime", "a,b"] }
topology_request {
  required {
    topology { segments { "example.com/rack" = "R1", zone = "a"} }
    topology { segments = { zone = "b" } }
  }
}
secrets { password = "{a, b}" }
parameters = { iops = 3000, encrypted = true }
context {}
`
	req, err := parseCSIVolume("pg.hcl", []byte(text), false)
	if err != nil || fileType("pg.hcl", []byte(text)) != state.VolumeTypeCSI {
		t.Fatalf("type %q, %v", fileType("pg.hcl", []byte(text)), err)
	}
	want := &api.VolumeCreateRequest{Name: "pg", Type: "csi", CapacityMinMB: 1024, CSI: &api.CSIVolume{
		PluginID:              "ebs",
		RequestedCapabilities: []api.CSICapability{{AccessMode: "single-node-writer", AttachmentMode: "file-system"}},
		MountOptions:          &state.CSIMountOptions{MountFlags: []string{"noatime", "a,b"}},
		RequestedTopologies: &api.CSITopologyRequest{Required: []state.CSITopology{
			{Segments: map[string]string{"example.com/rack": "R1", "zone": "a"}},
			{Segments: map[string]string{"zone": "b"}},
		}},
		Secrets:    map[string]string{"password": "{a, b}"},
		Parameters: map[string]string{"iops": "3000", "encrypted": "true"},
	}}
	if diff := cmp.Diff(want, req); diff != "" {
		t.Error(diff)
	}
}

func TestCSIFileErrors(t *testing.T) {
	for text, want := range map[string]string{
		"secrets { a = \"b\", c = \"d\" }\ncapacity = 1\n": "pg.hcl:5:1: unsupported argument",
		"capacity_min = \"much\"\nexternal_id = \"v\"\n":   "capacity_min",
		"secrets {\n": "pg.hcl:4:",
		"":            "external_id is required",
	} {
		_, err := parseCSIVolume("pg.hcl", []byte(csiFileHead+text), true)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestFilesInManual(t *testing.T) {
	for _, name := range []string{"csi.md", "network-shares.md"} {
		page, err := os.ReadFile("../../../../docs/storage/" + name)
		block := regexp.MustCompile("(?s)```hcl\n((?:id|name) .*?)```").FindSubmatch(page)
		if err != nil || block == nil {
			t.Fatalf("%s has no volume file: %v", name, err)
		}
		parse := kindOf(fileType(name, block[1])).parseFile
		if parse == nil {
			parse = parseVolume
		}
		if _, err := parse(name, block[1]); err != nil {
			t.Error(err)
		}
	}
}
