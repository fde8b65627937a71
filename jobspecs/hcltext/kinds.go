package hcltext

import (
	"bytes"
	"regexp"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// binaryKind identifies a binary file format by its magic number. It returns "" if the format is not recognized.
func binaryKind(data []byte) string {
	for _, p := range [][2]string{
		{"\x1f\x8b", "a gzip archive"}, {"PK\x03\x04", "a zip archive"}, {"\x28\xb5\x2f\xfd", "a zstd archive"},
		{"BZh", "a bzip2 archive"}, {"\xfd7zXZ", "an xz archive"}, {"\x7fELF", "an executable"},
		{"%PDF-", "a PDF document"},
	} {
		if bytes.HasPrefix(data, []byte(p[0])) {
			return p[1]
		}
	}
	return ""
}

// kind describes a file format other than HCL. firstLine is a regular expression for the first significant line, and
// content is one that must match somewhere in the file.
type kind struct{ name, firstLine, content string }

// compose is the kind of file that `drover convert` can turn into a job file. Package jobspecs/compose compares the
// result of Kind with this text and with "a YAML file".
const compose = "a Compose file"

// manifest is the kind of file that `drover apply` accepts besides job files.
const manifest = "a Kubernetes manifest"

// yaml matches the first significant line of a YAML file in block style.
const yaml = `^(---|- |["'\w./-]+\s*:(\s|$))`

// IsYAML reports whether text starts like a YAML file in block style, which no HCL file does.
func IsYAML(text []byte) bool { return regexp.MustCompile(yaml).MatchString(firstLine(text)) }

// kinds returns the formats that users mistake for HCL, most specific first. Detection relies on the first line,
// because an HCL file may embed any of these formats in a string.
func kinds() []kind {
	const yamlOrJSON = yaml + `|^\{`
	return []kind{
		{"a Markdown code block (```)", "^```", ""},
		{"a web page", `(?i)^<(!doctype html|html)`, ""},
		{"an XML file", `^<\?xml`, ""},
		{manifest, yamlOrJSON, `(?m)^["{ ]*apiVersion"?\s*:|^\{\s*"kind"\s*:.*"apiVersion"\s*:`},
		{compose, yamlOrJSON, `(?m)^(services|[{ ]*"services")\s*:`},
		{"a YAML file", yaml, ""},
		{"a Levant or Nomad Pack template", "", `\[\[-?\s*(\.\w|if |range |template |var ")`},
		{"a systemd unit", `^\[`, `(?m)^\[(Unit|Service|Install|Socket|Timer|Container|Pod|Kube|Volume|Network)\]`},
		{"a TOML file", `^\[\[?[\w."-]+\]\]?\s*(#.*)?$`, ""},
		{"a TOML file", `^[\w."-]+\s*=`, `(?m)^\[\[?[\w."-]+\]\]?\s*(#.*)?$`},
		{"a Dockerfile", `(?i)^(FROM|ARG)\s+\S+`, `(?im)^FROM\s+\S+`},
	}
}

// Kind describes the format of a file that is not HCL, such as "a Compose file". It returns "" if the format is not
// recognized.
func Kind(text []byte) string {
	if bytes.HasPrefix(text, []byte("#!")) {
		return "a script"
	}
	first := firstLine(text)
	for _, k := range kinds() {
		if regexp.MustCompile(k.firstLine).MatchString(first) && regexp.MustCompile(k.content).Match(text) {
			return k.name
		}
	}
	return ""
}

// firstLine returns the first line that is neither blank nor a comment.
func firstLine(text []byte) string {
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' && !strings.HasPrefix(line, "//") {
			return line
		}
	}
	return ""
}

// Kinds of HCL files that Drover's commands read.
const (
	JobFile     = "a job file"
	AgentConfig = "an agent configuration file"
	PoolFile    = "a node pool file"
	VolumeFile  = "a volume file"
	PolicyFile  = "an access policy"
	QuotaFile   = "a quota file"
)

// KindOf describes an HCL file, such as "a Terraform configuration", based on its top-level names. It returns "" if the
// file is not recognized.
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
