package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

func TestDeviceBlocks(t *testing.T) {
	const one = "client {\n device \"a/b/c\" {\n ids = [\"/dev/x\"]\n }\n}"
	c, _, err := load(t, Sources{}, one,
		"client {\n device \"a/b/c\" {\n instance \"y\" {\n }\n paths = [\"/dev/y\"]\n }\n}")
	if err != nil {
		t.Fatal(err)
	}
	want := []Device{{Name: "a/b/c", Paths: []string{"/dev/y"}, Instances: []DeviceInstance{{ID: "y"}}}}
	if diff := cmp.Diff(want, c.Client.Devices); diff != "" {
		t.Errorf("the later file did not override the earlier one: %s", diff)
	}
	c, _, err = load(t, Sources{},
		`{"client": {"device": {"a/b/c": {"ids": ["/dev/x"], "attributes": {"n": 1}, "shared": true}}}}`)
	if err != nil {
		t.Fatal(err)
	}
	host := runtime.HostDevice{
		NodeDevice: state.NodeDevice{Vendor: "a", Type: "b", Name: "c", Shared: true,
			Attributes: map[string]string{"n": "1"},
			Instances:  []state.DeviceInstance{{ID: "/dev/x", Healthy: true}}},
		InstPaths: map[string][]string{"/dev/x": {"/dev/x"}},
	}
	if diff := cmp.Diff(host, c.Client.Devices[0].HostDevice()); diff != "" {
		t.Errorf("JSON: %s", diff)
	}
}

func TestHostVolumes(t *testing.T) {
	c, _, err := load(t, Sources{}, "client {\n host_volume \"pg\" {\n path = \"/old\"\n }\n}",
		"client {\n host_volume \"pg\" {\n path = \"/srv/pg\"\n }\n host_volume \"certs[0]\" {\n"+
			" path = \"/srv/certs\"\n read_only = true\n }\n}")
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]state.HostVolume{"pg": {Path: "/srv/pg"}, "certs[0]": {Path: "/srv/certs", ReadOnly: true}}
	if diff := cmp.Diff(want, c.Client.HostVolumes); diff != "" {
		t.Error(diff)
	}
	if next, changed, _ := Reload(Default(), Default(), c); len(next.Client.HostVolumes) != 2 || len(changed) != 1 {
		t.Errorf("Reload returned volumes %v and changed keys %v", next.Client.HostVolumes, changed)
	}
}

func TestBadDeviceBlocks(t *testing.T) {
	for text, want := range map[string]string{ // semicolons stand for newlines
		`device "a/b/c" {; colour = "red";}`:                       `"colour" is not expected here`,
		`device "a/b/c" {; instance {}; }`:                         `missing id for instance`,
		`device {}`:                                                `missing name for device`,
		`device "a/b/c" {; ids = "x";}`:                            `ids must be a list of strings`,
		`device "a/b/c" {; shared = "perhaps";}`:                   `shared must be true or false`,
		`device "a/b/c" {; env { A = var.x };}`:                    `variables not allowed`,
		`device "a/b/c" {}`:                                        `client.device.a/b/c (a.hcl:2:1): has no instance`,
		`device "gpu" {; ids = ["x"];}`:                            `the label must have the form "vendor/type/name"`,
		`device "a//c" {; ids = ["x"];}`:                           `vendor, type and name are required`,
		`device "a/b/c" {; ids = ["x", "x"];}`:                     `instance "x" is defined more than once`,
		`device "a/b/c" {; ids = ["x"]; paths = ["/etc/shadow"];}`: `paths must be below /dev, not`,
		`device "a/b/c" {; ids = ["/dev/../etc/shadow"];}`:         `paths must be below /dev, not`,
		`device "a/b/c" {; ids = ["x"]; env = { "A=B" = "c" };}`:   `is not a valid environment variable name`,
		`host_volume "pg" {}`:                                      `client.host_volume.pg.path: must be an absolute path, got ""`,
		`host_network "public" {}`:                                 `client.host_network.public (a.hcl:2:1): must select an address`,
		`host_network "public" {; cidr = "192.0.2.1";}`:            `cidr "192.0.2.1" is not a network such as`,
		`host_volume "a\\b" {; path = "/srv";}`:                    `the name must not contain a backslash`,
		`reserved {; cores = "all";}`:                              `client.reserved.cores (a.hcl:3:10): "all" is not a list of cores`,
	} {
		text = strings.ReplaceAll(text, ";", "\n")
		c, _, err := load(t, Sources{}, "client {\n"+text+"\n}\ndata_dir = \"/d\"\nname=\"n\"")
		if err == nil {
			err = c.Validate()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v\nwant %s", text, err, want)
		}
	}
}

// TestACLBlock checks that disabling ACLs is the same as omitting the block, and that an open cluster rejects enabling
// them, because they would protect nothing.
func TestACLBlock(t *testing.T) {
	for text, want := range map[string]string{
		"acl {\n enabled = false\n}": "", "acl {\n}": "",
		"acl {\n enabled = false\n token_ttl = \"30s\"\n}": "acl.token_ttl is ignored",
	} {
		c, warnings, err := load(t, Sources{}, text)
		if err != nil || c.ACL.Enabled || !strings.Contains(strings.Join(warnings, ""), want) || want == "" &&
			len(warnings) > 0 {
			t.Errorf("%q: %v, warnings %q", text, err, warnings)
		}
	}
	c, _, err := load(t, Sources{}, "acl {\n enabled = true\n}")
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Validate(); err == nil || !strings.Contains(err.Error(),
		"acl.enabled (a.hcl:2:12): ACLs require a secure cluster") {
		t.Errorf("got %v", err)
	}
	c.Secure = true
	if strings.Contains(fmt.Sprint(c.Validate()), "acl.enabled") {
		t.Error("acl.enabled was rejected in a secure cluster")
	}
}
