package compose

import "path/filepath"

// Embedded is a mounted path or the file of a config, whose contents are part of the job.
type Embedded struct {
	Path string // relative to the project, with forward slashes
	// Digests has those of its files, by their paths in the project. It omits secrets, which are inputs themselves.
	Digests map[string]string
	Kept    bool // the checkout lacks the path, and the job keeps the stored files
}

// embedded returns the paths that the services embed.
func (c *converter) embedded() (all []Embedded) {
	for _, service := range sorted(c.files) {
		for _, f := range c.files[service] {
			if f.path == "" {
				continue
			}

			e := Embedded{Digests: map[string]string{}, Kept: f.kept != nil}
			e.Path = c.variables.nameOf(filepath.Join(c.in.JobDir, f.path))
			for i, source := range f.sources {
				if !c.isSecretFile(source) && !f.isStoredKey(f.texts[i]) {
					e.Digests[c.variables.nameOf(source)] = textDigest([]byte(f.texts[i]))
				}
			}
			all = append(all, e)
		}
	}
	return all
}
