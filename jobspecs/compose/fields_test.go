package compose

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/jobspecs/internal/hclgen"
)

// schemaKeys adds the keys that a node of the JSON schema allows, with their nodes. It looks through lists, and
// through mappings whose names the user chooses.
func schemaKeys(root map[string]any, node any, keys map[string][]any) {
	switch node := node.(type) {
	case []any:
		for _, element := range node {
			schemaKeys(root, element, keys)
		}

	case map[string]any:
		if ref, ok := node["$ref"].(string); ok {
			schemaKeys(root, root["$defs"].(map[string]any)[strings.TrimPrefix(ref, "#/$defs/")], keys)
		}
		for _, name := range []string{"oneOf", "anyOf", "allOf", "items", "additionalProperties"} {
			schemaKeys(root, node[name], keys)
		}

		patterns, _ := node["patternProperties"].(map[string]any)
		for _, child := range patterns {
			schemaKeys(root, child, keys)
		}
		properties, _ := node["properties"].(map[string]any)
		for key, child := range properties {
			keys[key] = append(keys[key], child)
		}
	}
}

func fieldsOf(s *hclgen.Section) (fields []*hclgen.Field) {
	for _, row := range s.Rows {
		fields = append(fields, row.Fields...)
	}
	return fields
}

func TestTableMatchesSchema(t *testing.T) {
	var root map[string]any
	if err := json.Unmarshal([]byte(schema.Schema), &root); err != nil {
		t.Fatal(err)
	}

	visited := map[string]bool{}
	var visit func(path string, node any)
	visit = func(path string, node any) {
		keys := map[string][]any{}
		schemaKeys(root, node, keys)
		visited[path] = true

		var listed []string
		if table := sectionOf(path); table != nil {
			for _, f := range fieldsOf(table) {
				listed = append(listed, f.Name)
				if f.Treatment == hclgen.Converted {
					visit(keyPath(path, f.Name), keys[f.Name])
				}
			}
		}

		slices.Sort(listed)
		if diff := cmp.Diff(listed, sorted(keys)); diff != "" {
			t.Errorf("%s (-table +schema):\n%s", path, diff)
		}
	}
	visit(projectSection, root)

	for _, s := range sections() {
		if !visited[s.Name] {
			t.Errorf("the section %s belongs to no converted key", s.Name)
		}
	}
}

// convertKeys converts a project with the given keys of the service a, which ";" separates from those of the project.
func convertKeys(t *testing.T, dir, keys string) (*Result, error) {
	service, project, _ := strings.Cut(keys, ";")
	text := "{services: {a: {<<: {image: x}, " + service + "}, off: {image: x, profiles: [x]}, " +
		"b: {image: x, healthcheck: {test: x}, deploy: {mode: global}}, c: {image: x, deploy: {mode: global}}}, " +
		project + "}"
	if !strings.Contains(keys, "global") {
		text = strings.ReplaceAll(text, ", deploy: {mode: global}", "")
	}

	return Convert(t.Context(), Input{
		Dir: dir, JobDir: dir, Environ: []string{"ONE=1", "TWO=2"}, Files: []Source{{"compose.yml", []byte(text)}},
		Apply: strings.Contains(keys, "external"),
	})
}

var sampleChoice = regexp.MustCompile(`<(.*)\|(.*)>`)

// samplePairs returns two arguments of convertKeys for each line of keySamples.
func samplePairs() map[string][2]string {
	pairs := map[string][2]string{}
	var section, frame string
	for line := range strings.SplitSeq(strings.TrimSpace(keySamples), "\n") {
		key, rest, _ := strings.Cut(line, " ")
		if key[0] == '[' {
			section, frame = strings.Trim(key, "[]"), rest
			continue
		}

		value, others, _ := strings.Cut(rest, " + ")
		entry := key + ": " + value + ", "
		if whole, ok := strings.CutPrefix(value, "= "); ok {
			entry = whole
		}
		if !sampleChoice.MatchString(entry) {
			entry = "<|" + entry + ">"
		}

		text := strings.Replace(frame, "%s", entry+others, 1)
		pairs[keyPath(section, key)] = [2]string{
			sampleChoice.ReplaceAllString(text, "$1"), sampleChoice.ReplaceAllString(text, "$2"),
		}
	}
	return pairs
}

func TestConvertedKeysChangeTheJob(t *testing.T) {
	tier.Slow(t, "converts two projects for each key")
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"one.env":   {Data: []byte("TAG='1'\n")},
		"sub/.env":  {Data: []byte("TAG=2\n")},
		"one.yml":   {Data: []byte("services: {d: {image: 'x:${TAG:-0}'}}\n")},
		"two.yml":   {Data: []byte("services: {b: {image: x, user: x}}\n")},
		"three.yml": {Data: []byte("services: {e: {image: x}}\n")},
	})
	if err != nil {
		t.Fatal(err)
	}

	pairs := samplePairs()
	for _, s := range sections() {
		for _, f := range fieldsOf(s) {
			path := keyPath(s.Name, f.Name)
			_, found := pairs[path]
			if !found && f.Treatment == hclgen.Converted && sectionOf(path) == nil {
				t.Errorf("add %s to keySamples", path)
			}
		}
	}

	for path, pair := range pairs {
		t.Run(path, func(t *testing.T) { requireChange(t, dir, path, pair) })
	}
}

func requireChange(t *testing.T, dir, path string, pair [2]string) {
	after, err := convertKeys(t, dir, pair[1])
	if err != nil {
		t.Fatal(err)
	}
	parseChecked(t, dir, after)

	before, err := convertKeys(t, dir, pair[0])
	switch {
	case err != nil && strings.HasSuffix(path, ".required"): // the key's effect is that the project converts
	case err != nil:
		t.Fatal(err)
	case strings.HasPrefix(path, "services.build.") && notesText(before) != notesText(after):
	case string(before.Job) == string(after.Job):
		t.Errorf("these give the same job:\n%s\n%s", pair[0], pair[1])
	}
}

func TestOmittedKeysAreReported(t *testing.T) {
	const bind = "volumes: [{type: bind, source: /sys, target: /x, bind: {create_host_path: %t}}]"

	dir := t.TempDir()
	for keys, want := range map[string]string{
		`pid: "service:b"`:   "a.pid",
		`ipc: "container:x"`: "a.ipc",
		`ipc: shareable, runtime: runc, cpu_shares: 1024`:            "",
		`pull_policy: daily`:                                         "a.pull_policy",
		`pull_policy: if_not_present`:                                "",
		`blkio_config: {weight: 10}`:                                 "a.blkio_config",
		`ports: ["80:80", "81:81/sctp"]`:                             "a.ports.protocol",
		`networks: {default: {ipv4_address: 192.0.2.1}}`:             "a.networks.default.ipv4_address",
		`deploy: {update_config: {max_failure_ratio: 0.5}}`:          "a.deploy.update_config.max_failure_ratio",
		`deploy: {placement: {preferences: [{spread: x}]}}`:          "a.deploy.placement",
		`deploy: {placement: {constraints: ['node.labels.a}"==b']}}`: "a.deploy.placement",
		`gpus: [{count: 1, capabilities: [gpu, video]}]`:             "a.gpus.capabilities",
		`gpus: [{count: 1, capabilities: [gpu]}]`:                    "",
		`logging: {driver: syslog, options: {tag: x}}`:               "a.logging.driver",
		`logging: {options: {tag: x, max-file: "2"}}`:                "a.logging.options.tag",
		`tmpfs: ["/x:size=10%"]`:                                     "a.tmpfs",
		`tmpfs: ["/x:suid"]`:                                         "a.tmpfs",
		`security_opt: ["seccomp:profile.json"]`:                     "a.security_opt",
		`devices: [vendor.example/gpu=all]`:                          "a.devices",
		`domainname: .local`:                                         "a.domainname",
		`cpu_quota: 50`:                                              "a.cpu_quota",
		`platform: windows/amd64`:                                    "a.platform",
		`; networks: {default: {enable_ipv4: false}}`:                "networks.default.enable_ipv4",
		`; networks: {default: {enable_ipv6: false}}`:                "",
		fmt.Sprintf(bind, false):                                     "a.volumes.bind.create_host_path",
		fmt.Sprintf(bind, true):                                      "",
	} {
		r, err := convertKeys(t, dir, keys)
		if err != nil {
			t.Fatalf("%s: %v", keys, err)
		}
		parseChecked(t, dir, r)

		got := ""
		for _, n := range r.Notes {
			if strings.Contains(n.Text, "is ignored") {
				got += n.At
			}
		}
		if got != want {
			t.Errorf("%s: %q is reported, want %q", keys, got, want)
		}
	}
}

func TestProvider(t *testing.T) {
	if _, err := convertKeys(t, t.TempDir(), "provider: {type: cloud}"); err != nil {
		t.Errorf("with an image: %v", err)
	}

	in := inputToApply(t, map[string]string{"compose.yml": "services: {a: {provider: {type: cloud}}}"})
	if _, err := Convert(t.Context(), in); err == nil || !strings.Contains(err.Error(), "a.provider") {
		t.Errorf("without an image: got %v", err)
	}
}

func TestReferencePage(t *testing.T) {
	golden(t, "../../docs/reference/compose-keys.md", `# Compose keys

<!-- Generated from jobspecs/compose/fields.txt. -->

These tables show what happens to each key of a [Compose file](../migrate/compose.md). Any other key is an error, unless
it starts with `+"`x-`"+`. Drover's own keys are below [`+"`x-drover`"+`](x-drover.md).

| Treatment | Meaning |
|---|---|
| converted | It becomes part of the job. |
| reported | It is omitted, and a note says so. |
| refused | It is an error. |
| ignored | It is omitted without a note. |

The values in parentheses are the supported ones, and need no note. Other values of a converted key are reported.
`+hclgen.FieldTableMarkdown(sections()))
}
