package sops

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func read(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// samples lists the files whose plain text generate.sh has saved.
func samples() []string {
	return []string{"all.env", "mac-only.env", "binary.env.enc", "all.yaml", "all.json", "binary.txt", "suffix.yaml"}
}

func TestDecryptsAsSOPS(t *testing.T) {
	keys := ClusterKey(read(t, "keys.txt"))
	for _, name := range samples() {
		text, want := read(t, name), read(t, name+".plain")
		for form, text := range map[string]string{
			"LF": text, "CRLF": strings.ReplaceAll(text, "\n", "\r\n"), "BOM": "\ufeff" + text,
		} {
			got, err := keys.Decrypt(name, []byte(text))
			if string(got) != want || err != nil || !IsEncrypted([]byte(text)) {
				t.Errorf("%s with %s: got %v and\n%s\nwant\n%s", name, form, err, got, want)
			}
		}
		if IsEncrypted([]byte(want)) {
			t.Errorf("the plain text of %s counts as encrypted", name)
		}
	}
}

func TestChangedLinesAreDetected(t *testing.T) {
	keys := ClusterKey(read(t, "keys.txt"))
	for _, name := range []string{"all.env", "mac-only.env", "all.yaml", "secret-one.yaml"} {
		lines := strings.SplitAfter(read(t, name), "\n")
		var values []int
		for i, line := range lines {
			isOther := strings.Contains(line, "type:comment") || regexp.MustCompile(`mac[:=] ?ENC`).MatchString(line)
			if ciphertext.MatchString(line) && !isOther {
				values = append(values, i)
			}
		}

		for n, i := range values {
			k := values[(n+1)%len(values)]
			moved, swapped := slices.Clone(lines), slices.Clone(lines)
			relabeled, plain := slices.Clone(lines), slices.Clone(lines)
			moved[i], moved[k] = lines[k], lines[i]
			swapped[i] = ciphertext.ReplaceAllString(lines[i], ciphertext.FindString(lines[k]))
			relabeled[i] = regexp.MustCompile(`type:\w+`).ReplaceAllString(lines[i], "type:comment")
			plain[i] = ciphertext.ReplaceAllString(lines[i], "sesame")

			for change, lines := range map[string][]string{
				"deleted": slices.Delete(slices.Clone(lines), i, i+1), "moved": moved, "swapped": swapped,
				"relabeled": relabeled, "in plain text": plain,
			} {
				got, err := keys.Decrypt(name, []byte(strings.Join(lines, "")))
				if err == nil || got != nil || strings.Contains(err.Error(), "sesame") {
					t.Errorf("%s with line %d %s: got %q and %v", name, i+1, change, got, err)
				}
			}
		}
	}
}

func TestMACOnlyEncrypted(t *testing.T) {
	keys := ClusterKey(read(t, "keys.txt"))
	edit := strings.NewReplacer("TAG_unencrypted=1", "TAG_unencrypted=2")
	if _, err := keys.Decrypt("f", []byte(edit.Replace(read(t, "mac-only.env")))); err != nil {
		t.Errorf("an edit that the MAC does not cover: %v", err)
	}
	if _, err := keys.Decrypt("f", []byte(edit.Replace(read(t, "all.env")))); err == nil {
		t.Error("an edit that the MAC covers is accepted")
	}
}

func TestErrors(t *testing.T) {
	env, tree := read(t, "all.env"), read(t, "all.yaml")
	comment := regexp.MustCompile(`ENC\[[^\]]*type:comment\]`).FindString(tree)
	var recipients string
	for range maxRecipients + 1 {
		recipients += "\n        - enc: x"
	}

	for name, tt := range map[string]struct{ text, want string }{
		"other recipient": {read(t, "foreign.env"), "sops updatekeys"},
		"INI":             {read(t, "all.ini"), "INI format"},
		"only PGP":        {strings.ReplaceAll(env, "sops_age", "sops_pgp"), "PGP"},
		"only KMS":        {strings.ReplaceAll(tree, " age:", " kms:"), "KMS"},
		"groups, dotenv":  {strings.ReplaceAll(env, "sops_age", "sops_key_groups__list_0__map_age"), "key groups"},
		"groups, YAML":    {strings.ReplaceAll(tree, " age:", " key_groups:"), "key groups"},
		"no metadata":     {env[:strings.Index(env, "sops_")], "metadata is missing"},
		"no MAC":          {strings.ReplaceAll(env, "sops_mac", "sops_x"), "metadata is missing"},
		"other date":      {strings.ReplaceAll(env, "sops_lastmodified=2", "sops_lastmodified=3"), "MAC"},
		"added value":     {"NEW=sesame\n" + read(t, "mac-only.env"), "line 1 is not encrypted"},
		"merge conflict":  {"<<<<<<< HEAD\n" + env, "line 1 is neither"},
		"added document":  {tree + "---\na_unencrypted: b\n", "MAC"},
		"alias":           {"a: &a [*a]\n" + tree, "alias"},
		"comment as text": {`"": ` + comment + "\n" + tree, "MAC"},
		"comment in env":  {"=" + ciphertext.FindString(env) + "\n" + env, "MAC"},
		"long key":        {"? " + strings.Repeat("k", maxPathBytes+1) + "\n: null\n" + tree, "at most"},
		"long regex":      {env + "sops_encrypted_regex=" + strings.Repeat("a", maxPatternBytes+1), "longer than"},
		"invalid regex":   {env + "sops_encrypted_regex=(", "regex"},
		"many recipients": {strings.Replace(tree, " age:", " age:"+recipients, 1), "more than 100"},
		"large":           {env + strings.Repeat("\n", MaxBytes), "limited to 4 MiB"},
	} {
		_, err := ClusterKey(read(t, "keys.txt")).Decrypt("file", []byte(tt.text))
		if err == nil || !strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "sesame") {
			t.Errorf("%s: got %v, want %q", name, err, tt.want)
		}
	}
}

func TestUserKeys(t *testing.T) {
	other, recipient, err := GenerateKey()
	if err != nil || !strings.Contains(ClusterKey(other).advice, recipient) {
		t.Fatalf("the advice lacks the recipient %s (%v)", recipient, err)
	}

	key, config, empty := read(t, "keys.txt"), t.TempDir(), t.TempDir()
	if err := os.CopyFS(filepath.Join(config, "sops", "age"), os.DirFS("testdata")); err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		key, file, config string
		works             bool
	}{
		"variable":          {"AGE-PLUGIN-X-1 " + other + "\r\n" + key, "", empty, true},
		"file":              {other, "testdata/keys.txt", empty, true},
		"default file":      {other, "missing", config, true},
		"other key":         {other, "", empty, false},
		"key as a filename": {"", key + strings.Repeat("x", 300), empty, false},
	} {
		env := map[string]string{"SOPS_AGE_KEY": tt.key, "SOPS_AGE_KEY_FILE": tt.file, "XDG_CONFIG_HOME": tt.config}
		_, err := UserKeys(func(name string) string { return env[name] }).Decrypt("f", []byte(read(t, "all.env")))
		if (err == nil) != tt.works || (err != nil && strings.Contains(err.Error(), "AGE-SECRET")) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func FuzzDecrypt(f *testing.F) {
	for _, name := range samples() {
		f.Add([]byte(read(f, name)))
	}

	keys := ClusterKey(read(f, "keys.txt"))
	f.Fuzz(func(t *testing.T, text []byte) {
		plain, err := keys.Decrypt("file", text)
		if err == nil {
			return
		}
		if plain != nil || (strings.Contains(err.Error(), "sesame") && !bytes.Contains(text, []byte("sesame"))) {
			t.Errorf("got %q with the error %v", plain, err)
		}
	})
}
