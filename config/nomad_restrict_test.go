package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestConversionKeepsRestrictions(t *testing.T) {
	const rawExec = `plugin "raw_exec" { config { enabled = true } }` + "\n"
	option := func(name, value string) string { return fmt.Sprintf("client { options { %q = %q } }", name, value) }
	noRawExec := func(c Config) bool { return c.Drivers.DisableRawExec }

	for text, holds := range map[string]func(Config) bool{
		`client { enabled = true }`: func(c Config) bool {
			return c.ServerDisabled() && noRawExec(c) && c.Drivers.ExecUser == "nobody" &&
				slices.Equal(c.Drivers.ExecDeniedUsers, []string{"root"})
		},
		`server { enabled = true }`: Config.ClientDisabled,
		rawExec:                     func(c Config) bool { return !noRawExec(c) },
		rawExec + option("driver.denylist", "raw_exec"):      noRawExec,
		rawExec + option("driver.whitelist", "docker, exec"): noRawExec,

		option("driver.raw_exec.enable", "1"): func(c Config) bool { return !noRawExec(c) },
		option("driver.allowlist", "qemu"):    func(c Config) bool { return len(c.Drivers.Enabled) == 1 },
		option("user.denylist", "root,pg"):    func(c Config) bool { return len(c.Drivers.ExecDeniedUsers) == 2 },

		`client { disable_remote_exec = true }`:        func(c Config) bool { return c.Client.DisableRemoteExec },
		`bind_addr = "127.0.0.1", tls { http = true }`: func(c Config) bool { return c.Secure },
		`plugin "docker" { config { allow_caps = [] } }`: func(c Config) bool {
			return c.Drivers.Containers.AllowCaps != nil
		},
	} {
		c, err := convertFiles(t, map[string]string{"a.hcl": text})
		if err != nil {
			t.Fatal(err)
		}
		if !holds(loadConverted(t, c)) {
			t.Errorf("%s became:\n%s", text, c.File)
		}
	}
}

func TestConversionNamesGains(t *testing.T) {
	c, err := convertFiles(t, map[string]string{"a.hcl": `
		bind_addr = "{{ GetPrivateIP }}"
		tls { verify_https_client = true }
		client { options { "user.checked_drivers" = "docker", "env.denylist" = "TZ" } }
		plugin "raw_exec" { config { enabled = true, denied_host_uids = "0" } }
		plugin "docker" { config { allow_privileged = true } }`,
		"b.hcl": `plugin "docker" { config { pids_limit = 10 } }`})
	if err != nil {
		t.Fatal(err)
	}

	for _, want := range strings.Fields(`bind_addr verify_https_client checked_drivers env.denylist denied_host_uids
		allow_privileged pids_limit chroot`) {
		if !strings.Contains(fmt.Sprint(c.Gained), want) {
			t.Errorf("%s is not among %v", want, c.Gained)
		}
	}
}

func TestTrailingCommas(t *testing.T) {
	for _, text := range []string{
		`{"data_dir": "/d", "client": {"enabled": true, "servers": ["a", ], "meta": {"k": "\",]",},` + "\n},}",
		`data_dir = "/d", client { enabled = true, servers = ["a",], meta { k = "\",]", }, }`,
		"data_dir = \"/d\",\nclient {\n  enabled = true, # on\n  meta = { k = \"\\\",]\", },\n},\n",
	} {
		converted, err := convertFiles(t, map[string]string{"a.json": text})
		if err != nil {
			t.Fatal(err)
		}

		for _, file := range [][]byte{converted.File, []byte(text)} {
			cfg := Default()
			d := decoder{cfg: &cfg}
			d.file("a", file)
			if err := d.err(); err != nil || !cfg.Client.Enabled || cfg.Client.Meta["k"] != `",]` {
				t.Errorf("%s: got %+v and error %v", file, cfg.Client.Meta, err)
			}
		}
	}
}

func TestMalformedHCL1IsRefused(t *testing.T) {
	for _, text := range []string{
		`client { enabled = true, disable_remote_exec = } }`,
		`client { enabled = true, enabled = false }`,
		`client { enabled = true, servers = ["a", {}] }`,
		`name = "a", datacenter =`,
	} {
		d := decoder{cfg: new(Default())}
		d.file("a", []byte(text))
		if d.err() == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}
