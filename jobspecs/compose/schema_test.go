package compose

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/google/go-cmp/cmp"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/internal/testing/pages"
)

const schemaFile = "../../dist/compose.schema.json"

// composeSpec answers the schema's reference to the Compose specification with the library's copy.
type composeSpec struct{}

func (composeSpec) Load(string) (any, error) {
	return jsonschema.UnmarshalJSON(strings.NewReader(schema.Schema))
}

// editorCheck returns a function that validates a Compose file as an editor does.
func editorCheck(t *testing.T) func(text string) error {
	compiler := jsonschema.NewCompiler()
	compiler.UseLoader(jsonschema.SchemeURLLoader{"file": jsonschema.FileLoader{}, "https": composeSpec{}})
	compiled, err := compiler.Compile(schemaFile)
	if err != nil {
		t.Fatal(err)
	}

	return func(text string) error {
		var file any
		if err := yaml.Unmarshal([]byte(text), &file); err != nil {
			t.Fatal(err)
		}
		return compiled.Validate(file)
	}
}

func TestSchemaAndManualHaveAllKeys(t *testing.T) {
	var file struct {
		Definitions map[string]struct{ Properties map[string]any }
	}
	text, err := os.ReadFile(schemaFile)
	if err == nil {
		err = json.Unmarshal(text, &file)
	}
	if err != nil {
		t.Fatal(err)
	}

	page := pages.Read(t, "../..")["x-drover.md"]
	for kind, keys := range map[string][]string{
		"service": sorted(new(extension).fields()), "volume": sorted(new(poolSettings).fields()),
	} {
		if diff := cmp.Diff(keys, sorted(file.Definitions[kind].Properties)); diff != "" {
			t.Errorf("-parser +schema:\n%s", diff)
		}
		for _, key := range keys {
			if !strings.Contains(page, "\n| `"+key+"` |") {
				t.Errorf("x-drover.md has no row for %s", key)
			}
		}
	}
}

func TestSchemaAgreesWithParser(t *testing.T) {
	check := editorCheck(t)
	for keys, valid := range map[string]bool{
		"hosts: [a.test, '*.b.test'], redirect: [c.test], port: 80, tls: off, check_path: /": true,

		"hosts: ['${HOST:-a}'], port: '${PORT}', tls: '${TLS:-auto}'": true,
		"before: bin/migrate, before_timeout: 1h30m":                  true,
		"schedule: '0 3 * * *', time_zone: Europe/Berlin":             true,
		"schedule: '@every 90m'":                                      true,
		"port: '80', before: null":                                    true,

		"prot: 80": false, "port: 0": false, "port: http": false, "port: 80, hosts: a.test": false,
		"port: 80, hosts: ['http://a']": false, "port: 80, hosts: [a], tls: true": false,
		"port: 80, check_path: health": false, "before: [a]": false, "before: ''": false,
		"before: a, before_timeout: 600": false, "schedule: '3 * *'": false,

		"newer_images: auto, image_age: 720h, revert_data: false": true,

		"newer_images: always": false, "newer_images: auto, image_age: 3d": false, "revert_data: maybe": false,

		"allow_jobs: [blog, ops/backup]": true, "allow_jobs: blog": false, "allow_jobs: ['ops/*']": false,
	} {
		text := "services: {web: {image: x, x-drover: {" + keys + "}}}"
		bySchema, byParser := check(text), extensionError(t, map[string]string{"compose.yml": text})
		if (bySchema == nil) != valid || (byParser == "") != valid {
			t.Errorf("%s: want valid = %t\nschema: %v\nparser: %s", keys, valid, bySchema, byParser)
		}
	}

	for keys, valid := range map[string]bool{
		"capacity: 10GiB, replicas: 1": true, "capacity: 1.5g, replicas: '0'": true, "capacity: '${SIZE:-1G}'": true,
		"capacity: 1024": false, "capacity: large": false, "capacity: 1GiB, replicas: 9": false, "size: 1GiB": false,
	} {
		text := "{services: {db: {image: x, volumes: ['db:/v']}}, volumes: {db: {x-drover: {" + keys + "}}}}"
		bySchema, byParser := check(text), extensionError(t, map[string]string{"compose.yml": text})
		if (bySchema == nil) != valid || (byParser == "") != valid {
			t.Errorf("%s: want valid = %t\nschema: %v\nparser: %s", keys, valid, bySchema, byParser)
		}
	}

	for _, text := range []string{"networks: {n: {x-drover: {}}}", "x-drover: {}", "services: {web: {imgae: x}}"} {
		if check(text) == nil {
			t.Errorf("the schema accepts %s", text)
		}
	}
}

func TestSchemaAcceptsTheManual(t *testing.T) {
	example := regexp.MustCompile("(?ms)^(?:```yaml|cat >\\S+\\.ya?ml <<'END')\n(.*?)^(?:```|END)$")
	check, found := editorCheck(t), 0
	for name, page := range pages.Read(t, "../..") {
		for _, m := range example.FindAllStringSubmatch(page, -1) {
			if !strings.Contains(m[1], extensionKey+":") {
				continue
			}

			found++
			if err := check(m[1]); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	if found < 2 {
		t.Errorf("the manual has %d examples", found)
	}
}
