package compose

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/jobspecs/traefikfile"
)

var traefikImage = regexp.MustCompile(`(?:^|/)traefik(?::[^/]*)?(?:@.*)?$`)

// traefikSettings holds the static configuration of a Traefik service, by the lower-case names of its flags.
type traefikSettings map[string]string

// add appends a value, because lists can be written one element at a time.
func (t traefikSettings) add(key, value string) {
	key, _, _ = strings.Cut(strings.ToLower(key), "[")
	t[key] = strings.Trim(t[key]+","+strings.Trim(value, `"'`), ",")
}

// traefikSettings returns what a service would configure if it ran Traefik, which a custom image does not reveal.
// Traefik reads only one of its arguments, environment and file, but taking all cannot miss a guard. unread is the path
// of a mounted configuration file whose content is unknown.
func (c *converter) traefikSettings(s types.ServiceConfig) (t traefikSettings, unread string) {
	t = traefikSettings{}
	t.addFlags(c.variables.reveal(strings.Join(slices.Concat(s.Entrypoint, s.Command), " ")))
	for _, name := range sorted(s.Environment) {
		if key, ok := strings.CutPrefix(name, "TRAEFIK_"); ok && s.Environment[name] != nil {
			t.add(strings.ReplaceAll(key, "_", "."), c.variables.reveal(*s.Environment[name]))
		}
	}

	for _, file := range t.files(s) {
		text, err := c.mountedText(s, file)
		if errors.Is(err, errNotMounted) {
			continue
		}

		var settings map[string]string
		if err == nil {
			settings, err = traefikfile.Settings(file, text)
		}
		if err != nil {
			unread = cmp.Or(unread, file)
		}
		for _, key := range sorted(settings) {
			t.add(key, settings[key])
		}
	}
	return t, unread
}

// addFlags reads --name=value and --name value, also within a shell command.
func (t traefikSettings) addFlags(command string) {
	words, entryPoint := strings.Fields(strings.ReplaceAll(command, ", ", ",")), ""
	for i, word := range words {
		word = strings.Trim(word, `"'`)

		// Traefik 1 has --entryPoints='Name:http Address::80 Auth.Basic.Users:…'.
		option := strings.TrimLeft(strings.TrimPrefix(strings.ToLower(word), "--entrypoints="), `"'`)
		if key, value, ok := strings.Cut(option, ":"); ok && key == "name" {
			entryPoint = value
		} else if ok && entryPoint != "" && !strings.HasPrefix(key, "-") {
			t.add("entrypoints."+entryPoint+"."+key, value)
		}

		if !strings.HasPrefix(word, "-") {
			continue
		}
		key, value, hasValue := strings.Cut(strings.TrimLeft(word, "-"), "=")
		if !hasValue && i+1 < len(words) && !strings.HasPrefix(words[i+1], "-") {
			value = words[i+1]
		} else if !hasValue {
			value = "true"
		}
		t.add(key, value)
	}
}

// files returns the paths in the container at which Traefik looks for its configuration.
func (t traefikSettings) files(s types.ServiceConfig) (files []string) {
	workDir, named := cmp.Or(s.WorkingDir, "/"), t["configfile"]
	if traefikImage.MatchString(s.Image) && traefikfile.IsConfigFile(t["c"]) {
		named = t["c"] // Traefik 1
	}
	if path.IsAbs(named) {
		files = append(files, path.Clean(named))
	} else if named != "" {
		files = append(files, path.Join(workDir, named))
	}

	for _, dir := range []string{"/etc/traefik", "/root/.config", workDir} {
		for _, name := range []string{"traefik.toml", "traefik.yaml", "traefik.yml"} {
			files = append(files, path.Join(dir, name))
		}
	}
	return files
}

var (
	errNotMounted = errors.New("no such file is mounted")
	errElsewhere  = errors.New("the file is not on this machine")
)

// mountedText returns the content of a file in a service's container.
func (c *converter) mountedText(s types.ServiceConfig, file string) (string, error) {
	for _, r := range s.Configs {
		if path.Clean(cmp.Or(r.Target, "/"+r.Source)) == file {
			return c.objectText(types.FileObjectConfig(c.project.Configs[r.Source]))
		}
	}
	for _, r := range s.Secrets {
		if target := cmp.Or(r.Target, r.Source); target == file || path.Join("/run/secrets", target) == file {
			return c.objectText(types.FileObjectConfig(c.project.Secrets[r.Source]))
		}
	}

	var innermost types.ServiceVolumeConfig
	for _, v := range s.Volumes {
		if v.Target = path.Clean(v.Target); isOrBelow(file, v.Target) && len(v.Target) > len(innermost.Target) {
			innermost = v
		}
	}
	switch {
	case innermost.Target == "":
		return "", errNotMounted
	case innermost.Type != types.VolumeTypeBind || c.in.standalone():
		return "", errElsewhere
	}

	if _, err := os.Stat(innermost.Source); err != nil {
		return "", errElsewhere
	}
	local := filepath.Join(innermost.Source, filepath.FromSlash(strings.TrimPrefix(file, innermost.Target)))
	if _, err := os.Stat(local); errors.Is(err, fs.ErrNotExist) {
		return "", errNotMounted
	}
	text, _, err := readText(local)
	return text, err
}

// objectText returns the content of a config or a secret.
func (c *converter) objectText(o types.FileObjectConfig) (string, error) {
	if text := cmp.Or(o.Content, c.project.Environment[o.Environment]); text != "" {
		return c.variables.reveal(text), nil
	}
	if o.File == "" || c.in.standalone() {
		return "", errElsewhere
	}

	text, _, err := readText(o.File)
	return text, err
}
