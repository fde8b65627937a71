package kubernetes

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/jobspecs/taskconfig"
)

const defaultMode = 0o644

// file is a template block.
type file struct {
	at         position
	data       string
	isTemplate bool // data has actions
	mode       int
}

func permissions(mode int) string { return fmt.Sprintf("%04o", mode&0o777) }

// projection is one source of the files in a volume.
type projection struct {
	*filesVolumeSource
	source // without a kind for the downward API
	mode   int
}

// addFiles makes the task provide the files that a mount shows, and returns their directory.
func (t *task) addFiles(m mount) (dir string) {
	all := t.projections(m.volume.files)
	t.noteFiles(m, all)
	readsVariable := func(p projection) bool { return p.kind != "" && p.inline == nil }

	dir = "local/" + m.volume.name
	if slices.ContainsFunc(all, readsVariable) {
		dir = "secrets/" + m.volume.name
	}
	hasBlocks := slices.ContainsFunc(t.secrets, func(b *secretBlock) bool { return b.directory == dir })

	for _, p := range all {
		switch {
		case !readsVariable(p):
			t.addTemplates(p, dir, m.subPath)
			continue
		case !hasBlocks:
			t.addSecretFiles(p, dir)
		}

		// A later source replaces the files of earlier ones, but a template would take precedence over a secret.
		for _, item := range t.items(p) {
			if _, exists := p.values[item.Key]; exists || !p.optional {
				if _, replaces := t.files[path.Join(dir, item.Path)]; replaces && exists {
					t.needKeys(p.name)
				}
				delete(t.files, path.Join(dir, item.Path))
			}
		}
	}
	return dir
}

func (t *task) projections(v *projectedVolumeSource) (all []projection) {
	if !t.spend(t.ct.position, 4*nodeCost*len(v.Sources)) {
		return nil
	}

	add := func(kind string, spec *filesVolumeSource) {
		if spec == nil {
			return
		}

		p := projection{filesVolumeSource: spec, mode: valueOr(cmp.Or(spec.DefaultMode, v.DefaultMode), defaultMode)}
		if name := cmp.Or(spec.SecretName, spec.Name); kind != "" && name == "" {
			t.fail(spec.position, "names no "+kind, "set its name")
		} else if kind != "" {
			p.source = t.source(spec.position, kind, name, spec.Optional)
		}
		all = append(all, p)
	}

	for _, s := range v.Sources {
		add("ConfigMap", s.ConfigMap)
		add("Secret", s.Secret)
		add("", s.DownwardAPI)
		if token := s.ServiceAccountToken; token != nil {
			t.refuse(token.position, "Drover issues no Kubernetes tokens",
				"add an `identity` block to the converted job")
		}
	}
	return all
}

// items returns the valid files of a projection, as far as they are known.
func (t *task) items(p projection) (all []keyToPath) {
	if !t.spend(p.position, nodeCost*(len(p.Items)+len(p.values))) {
		return nil
	}

	if len(p.Items) == 0 {
		for _, key := range sorted(p.values) {
			all = append(all, keyToPath{position: p.position, Key: key, Path: key})
		}
	}

	for _, item := range p.Items {
		if isVariable := p.kind != "" && p.inline == nil; isVariable && !hclgen.CanContain(item.Path) {
			t.fail(item.field("path"), "is not in Unicode normalization form C", "normalize the name")
		}

		hasValue := p.kind == "" || t.checkKey(item.field("key"), p.source, item.Key)
		if t.checkRelative(item.field("path"), item.Path) && hasValue {
			item.Path = path.Clean(item.Path)
			all = append(all, item)
		}
	}
	return all
}

func (t *task) addTemplates(p projection, dir string, subPath text) {
	showsAll := subPath == "" || len(subPath.parts()) > 1

	for _, item := range t.items(p) {
		if !showsAll && !taskconfig.IsOrBelow(item.Path, string(subPath)) {
			continue
		}

		f := file{at: item.position, mode: valueOr(item.Mode, p.mode), isTemplate: p.inline == nil}
		switch {
		case p.inline != nil:
			f.data = p.values[item.Key]
		case item.FieldRef != nil:
			f.data = t.podField(item.FieldRef).template()
		case item.ResourceFieldRef != nil:
			f.data = t.resourceField(item.ResourceFieldRef).template()
		default:
			t.fail(item.position, "has no source", "set fieldRef or resourceFieldRef")
		}

		if !t.spend(item.position, 4*nodeCost+4*len(f.data)) {
			return
		}
		t.files[path.Join(dir, item.Path)] = f
	}
}

// addSecretFiles adds a secret block for each mode that the files have.
func (t *task) addSecretFiles(p projection, dir string) {
	blocks := map[int]*secretBlock{}
	blockFor := func(mode int) *secretBlock {
		if blocks[mode] == nil {
			blocks[mode] = t.newSecret(p.source, path.Base(dir))
			blocks[mode].directory, blocks[mode].mode = dir, mode
		}
		return blocks[mode]
	}

	if len(p.Items) == 0 {
		blockFor(p.mode)
		return
	}
	for _, item := range t.items(p) {
		blockFor(valueOr(item.Mode, p.mode)).files[item.Path] = item.Key
	}
}

func (t *task) writeFiles(parent *hclgen.Body) {
	for _, destination := range sorted(t.files) {
		f := t.files[destination]
		b := parent.Block("template")
		b.Set("destination", t.value(f.at, literal(destination)))
		setUnless(b, "perms", permissions(f.mode), permissions(defaultMode))
		t.writeContent(b, f)
	}
}
