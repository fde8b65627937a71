package hcltext

import (
	"bytes"
	"regexp"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// packed names a file that is no text by how it begins.
func packed(data []byte) string {
	for _, p := range [][2]string{
		{"\x1f\x8b", "a gzip archive"}, {"PK\x03\x04", "a zip archive"}, {"\x28\xb5\x2f\xfd", "a zstd archive"},
		{"BZh", "a bzip2 archive"}, {"\xfd7zXZ", "an xz archive"}, {"\x7fELF", "a program"},
		{"%PDF-", "a PDF document"},
	} {
		if bytes.HasPrefix(data, []byte(p[0])) {
			return p[1]
		}
	}
	return ""
}

// kind is a sort of file that has another syntax: how its first line with a content looks, and another one.
type kind struct{ name, first, also string }

// compose is the kind that has a command to make a job file of it.
const compose = "a Compose file"

// kinds are the files that people mistake for HCL, the most telling first. The first line decides, because HCL may hold
// any of them in a string.
func kinds() []kind {
	const yaml = `^(---|- |["'\w./-]+\s*:(\s|$))`
	const yamlOrJSON = yaml + `|^\{`
	return []kind{
		{"text between lines of ```", "^```", ""},
		{"a web page", `(?i)^<(!doctype html|html)`, ""},
		{"an XML file", `^<\?xml`, ""},
		{"a Kubernetes manifest", yamlOrJSON, `(?m)^["{ ]*apiVersion"?\s*:`},
		{compose, yamlOrJSON, `(?m)^(services|[{ ]*"services")\s*:`},
		{"a YAML file", yaml, ""},
		{"a template of Levant or Nomad Pack", "", `\[\[-?\s*(\.\w|if |range |template |var ")`},
		{"a systemd unit", `^\[`, `(?m)^\[(Unit|Service|Install|Socket|Timer|Container|Pod|Kube|Volume|Network)\]`},
		{"a TOML file", `^\[\[?[\w."-]+\]\]?\s*(#.*)?$`, ""},
		{"a TOML file", `^[\w."-]+\s*=`, `(?m)^\[\[?[\w."-]+\]\]?\s*(#.*)?$`},
		{"a Dockerfile", `(?i)^(FROM|ARG)\s+\S+`, `(?im)^FROM\s+\S+`},
	}
}

// Kind names what a text is that is no HCL: "a Compose file". It is "" where nothing tells.
func Kind(text []byte) string {
	if bytes.HasPrefix(text, []byte("#!")) {
		return "a script"
	}
	first := firstLine(text)
	for _, k := range kinds() {
		if regexp.MustCompile(k.first).MatchString(first) && regexp.MustCompile(k.also).Match(text) {
			return k.name
		}
	}
	return ""
}

// firstLine is the first line that is more than a comment.
func firstLine(text []byte) string {
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' && !strings.HasPrefix(line, "//") {
			return line
		}
	}
	return ""
}

// The kinds of files in HCL that this program has commands for.
const (
	JobFile     = "a job file"
	AgentConfig = "the configuration of an agent"
	PoolFile    = "a node pool's file"
	VolumeFile  = "a volume's file"
	PolicyFile  = "an access policy"
	QuotaFile   = "a quota file"
)

// KindOf names a file in HCL by the names at its top: "a Terraform configuration". It is "" where nothing tells.
func KindOf(body *hclsyntax.Body) string {
	for _, k := range []struct{ name, blocks, attributes string }{
		{JobFile, "job", ""},
		{PolicyFile, "namespace node agent operator quota host_volume", ""},
		{QuotaFile, "limit", ""},
		{PoolFile, "node_pool", ""},
		{VolumeFile, "capability", "plugin_id"},
		{"a Terraform configuration", "resource provider terraform module data output", ""},
		{"a Consul configuration", "ui_config connect", "client_addr node_name"},
		{"a Vault configuration", "listener storage seal", "api_addr cluster_addr"},
		{AgentConfig, "server client drivers ports advertise acl plugin telemetry", "data_dir bind_addr"},
	} {
		for _, name := range strings.Fields(k.attributes) {
			if body.Attributes[name] != nil {
				return k.name
			}
		}
		for _, b := range body.Blocks {
			if strings.Contains(" "+k.blocks+" ", " "+b.Type+" ") {
				return k.name
			}
		}
	}
	return ""
}
