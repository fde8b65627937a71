package peers

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/jobspecs/sops"
)

// sopsFiles generates the plain text of files.
type sopsFiles struct{ *rand.Rand }

func (g sopsFiles) oneOf(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g sopsFiles) key(n int) string {
	return g.oneOf("a", "data", "Zoë", "a:b", "x.y") + fmt.Sprint(n) + g.oneOf("", "", "_unencrypted", "_secret")
}

func (g sopsFiles) text() (text string) {
	for range g.IntN(4) {
		text += g.oneOf("word", " ", "\n", `\n`, `\`, "'", `"`, "#", "=", ": ", "$X", "ü€😀", "true", "no", "007", "1e3",
			"\t", "<&>", "null", "- ", "2020-01-02")
	}
	if strings.Contains(text, "\n") { // sops prints a block wrongly if it starts with white space
		return "x" + text
	}
	return text
}

func (g sopsFiles) value(depth int) any {
	switch kind := g.IntN(10); {
	case kind == 0:
		return g.IntN(2000) - 1000
	case kind == 1:
		return []any{1.5, -0.001, 1e21, true, false, nil, time.Unix(1e9, 5e8).UTC()}[g.IntN(7)]
	case kind < 4 && depth < 3:
		list := []any{}
		for range g.IntN(4) {
			list = append(list, g.value(depth+1))
		}
		return list
	case kind < 6 && depth < 3:
		return g.mapping(depth+1, g.IntN(4))
	}
	return g.text()
}

func (g sopsFiles) mapping(depth, size int) map[string]any {
	m := map[string]any{}
	for n := range size {
		m[g.key(n)] = g.value(depth)
	}
	return m
}

// addComments comments some keys and elements of a YAML document.
func (g sopsFiles) addComments(n *yaml.Node) {
	for i, child := range n.Content {
		if (n.Kind == yaml.SequenceNode || i%2 == 0) && g.IntN(6) == 0 {
			child.HeadComment = g.oneOf("# note", "# sops:enc", "# two\n# lines")
		}
		g.addComments(child)
	}
}

func (g sopsFiles) file(t *testing.T, name string) []byte {
	var out bytes.Buffer
	switch filepath.Ext(name) {
	case ".env":
		for n := range 1 + g.IntN(8) {
			fmt.Fprintf(&out, "%s%s=%s\n", g.oneOf("", "", "", "\n", "# note\n", "# sops:enc\n"), g.key(n),
				strings.ReplaceAll(g.text(), "\n", `\n`))
		}
	case ".json":
		if err := json.NewEncoder(&out).Encode(g.mapping(0, 1+g.IntN(5))); err != nil {
			t.Fatal(err)
		}
	case ".yaml":
		for range 1 + g.IntN(3) {
			// JSON is YAML whose strings are all quoted.
			text, err := json.Marshal(g.mapping(0, 1+g.IntN(5)))
			var document yaml.Node
			if err != nil || yaml.Unmarshal(text, &document) != nil {
				t.Fatalf("generate YAML from %s: %v", text, err)
			}
			sopsBlockStyle(&document)
			g.addComments(document.Content[0])
			if text, err = yaml.Marshal(&document); err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(&out, "---\n%s%s", text, g.oneOf("", "day: 2020-01-02 # inline\n"))
		}
	default:
		out.WriteString(g.text() + "\x00\xff")
	}
	return out.Bytes()
}

func sopsBlockStyle(n *yaml.Node) {
	n.Style &^= yaml.FlowStyle
	for _, child := range n.Content {
		sopsBlockStyle(child)
	}
}

// sopsValues returns what a decrypted file means to its reader.
func sopsValues(name string, text []byte) (values []any) {
	if ext := filepath.Ext(name); ext != ".yaml" && ext != ".json" {
		return []any{string(text)}
	}

	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var value any
		if err := decoder.Decode(&value); err == io.EOF {
			return values
		} else if err != nil {
			return append(values, err.Error())
		}
		values = append(values, value)
	}
}

// TestSOPS compares decryption with that of sops, for random files and for those files without one of their values.
func TestSOPS(t *testing.T) {
	if peersDir() == "" {
		t.Skip("runs in make test-peers, which installs the programs")
	}
	identity, recipient, err := sops.GenerateKey()
	if err != nil {
		t.Fatal(err)
	}
	home, keys := t.TempDir(), sops.ClusterKey(identity)
	run := func(input []byte, args ...string) ([]byte, error) {
		cmd := exec.CommandContext(t.Context(), filepath.Join(peersDir(), "sops"),
			append([]string{"--disable-version-check"}, args...)...)
		cmd.Dir, cmd.Env, cmd.Stdin = home, []string{"HOME=" + home, "SOPS_AGE_KEY=" + identity}, bytes.NewReader(input)
		return cmd.Output()
	}

	const files = 120
	compared := 0
	for seed := range uint64(files) {
		g := sopsFiles{rand.New(rand.NewPCG(seed, 0))}
		name := g.oneOf("f.env", "f.env", "f.yaml", "f.yaml", "f.yaml", "f.json", "f.bin")
		flags := g.oneOf("", "--mac-only-encrypted", "--encrypted-regex=^data", "--unencrypted-regex=^a",
			"--encrypted-suffix=_secret", "--encrypted-comment-regex=sops:enc", "--unencrypted-comment-regex=sops:enc",
			"--mac-only-encrypted --encrypted-regex=^data")

		encrypted, err := run(g.file(t, name), strings.Fields(fmt.Sprintf(
			"--encrypt --age %s --filename-override %s %s /dev/stdin", recipient, name, flags))...)
		if err != nil {
			t.Fatalf("seed %d: encrypt: %v", seed, err)
		}

		lines := bytes.SplitAfter(encrypted, []byte("\n"))
		i := max(slices.IndexFunc(lines, sops.IsEncrypted), 0)
		for damaged, text := range [][]byte{encrypted, bytes.Join(slices.Delete(lines, i, i+1), nil)} {
			want, wantErr := run(text, "decrypt", "--filename-override", name)
			got, err := keys.Decrypt(name, text)
			switch {
			case wantErr != nil && damaged == 0: // sops cannot read all that it writes
				t.Logf("seed %d: sops fails for its own %s with %q", seed, name, flags)
			case (err == nil) != (wantErr == nil):
				t.Errorf("seed %d: got the error %v, and sops %v, for:\n%s", seed, err, wantErr, text)
			case err == nil:
				compared++
				if diff := cmp.Diff(sopsValues(name, want), sopsValues(name, got)); diff != "" {
					t.Errorf("seed %d: %s\n%s", seed, diff, want)
				}
			}
		}
	}
	if compared < files*3/4 {
		t.Errorf("only %d of %d files were compared", compared, files)
	}
}
