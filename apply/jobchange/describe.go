package jobchange

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/state"
)

// present is the value of a block in a state.DiffLine.
const present = "present"

// Version is a version of a job with its record.
type Version struct {
	Job     *state.Job
	Release state.Release
}

// Commits returns the Git commits from which the version's images were built, or else that of its files, or "".
func (v Version) Commits() string {
	var commits []string
	for _, r := range v.Release.Builds {
		if commit := r.Revision(); commit != "" && !slices.Contains(commits, commit) {
			commits = append(commits, commit)
		}
	}
	return cmp.Or(strings.Join(commits, ", "), v.Release.Revision())
}

// term gives a name to the fields whose paths match, below their group or task.
type term struct {
	path       *regexp.Regexp
	kind, name string
	isList     bool // each element is a setting
}

// ownCheck matches the path of a service's first unnamed check.
const ownCheck = `^service\.([^.]+)\.check\.service: "[^"]+" check`

var terms = []term{
	{regexp.MustCompile(`^config\.image$`), deploy.KindImage, "image", false},
	{regexp.MustCompile(`^count$`), deploy.KindCount, "count", false},
	{regexp.MustCompile(`^before_deploy\.command$`), deploy.KindBefore, "before", false},
	{regexp.MustCompile(`^service\..+\.ingress\.hosts$`), deploy.KindHost, "host", true},
	{regexp.MustCompile(`^service\..+\.ingress\.redirect_from$`), deploy.KindHost, "redirect", true},
	{regexp.MustCompile(`^service\..+\.ingress\.middlewares$`), deploy.KindHost, "middleware", true},
	{regexp.MustCompile(`^service\.([^.]+)\.ingress\.tls$`), deploy.KindOther, "tls of service $1", false},
	{regexp.MustCompile(`^service\.([^.]+)\.ingress\.redirect$`), deploy.KindOther,
		"HTTPS redirect of service $1", false},
	{regexp.MustCompile(`^service\.([^.]+)\.port$`), deploy.KindPort, "port of service $1", false},
	{regexp.MustCompile(ownCheck + `\.path$`), deploy.KindPort, "check path of service $1", false},
	{regexp.MustCompile(ownCheck + `\.header\.Host$`), deploy.KindOther, "check host of service $1", true},
	{regexp.MustCompile(ownCheck + `\.([\w.]+)$`), deploy.KindOther, "check $2 of service $1", false},
	{regexp.MustCompile(`^(?:(kill)_|(before)_deploy\.)timeout$`), deploy.KindOther, "$1$2 timeout", false},
	{regexp.MustCompile(`^update\.canary$`), deploy.KindOther, "canaries", false},
	{regexp.MustCompile(`^update\.auto_promote$`), deploy.KindOther, "automatic promotion", false},
	{regexp.MustCompile(`^update\.fall_back_together$`), deploy.KindOther, "rollback with the others", false},
	{regexp.MustCompile(`^update\.snapshot$`), deploy.KindOther, "snapshot before updates", true},
	{regexp.MustCompile(`^update\.revert_data$`), deploy.KindOther, "automatic restore of data", false},
	{regexp.MustCompile(`^update\.newer_images$`), deploy.KindOther, "newer images", false},
	{regexp.MustCompile(`^update\.image_age$`), deploy.KindOther, "wait before an automatic update", false},
	{regexp.MustCompile(`^volume\.(.+)\.capacity$`), deploy.KindOther, "size of volume $1", false},
	{regexp.MustCompile(`^volume\.(.+)\.replicas$`), deploy.KindOther, "replicas of volume $1", false},
	{sourcePath, deploy.KindVolume, "volume", false},
	{mountPath, deploy.KindVolume, "volume at $1", false},
	{regexp.MustCompile(`^config\.volumes$`), deploy.KindVolume, "volume", true},
	{regexp.MustCompile(`^periodic\.crons?$`), deploy.KindOther, "schedule", false},
	{regexp.MustCompile(`^(?:config\.(command|args)|resources\.(cpu|memory))$`), deploy.KindOther, "$1$2", false},
	{regexp.MustCompile(`^template\."(.+)"(?:\.data)?$`), deploy.KindOther, "file $1", false},
	{regexp.MustCompile(`^template\."(.+)"\.(.+)$`), deploy.KindOther, "$2 of file $1", false},
}

// usualField matches PATH=VALUE for the fields that a new block has by default, or from `drover deploy`.
var usualField = regexp.MustCompile(`^(?:` + strings.Join([]string{
	`volume.*\.(?:type|create|copy_from_image|propagation_mode)=.*`,
	`volume\..+\.(?:access_mode=single-node-single-writer|capacity=1024 MiB)`,
	`volume\..+\.snapshot\.(?:=present|\.every=24h0m0s|\.keep=7)`,
	`service\..+\.(?:address_mode=auto|provider=nomad|on_update=require_healthy)`,
	`service\..+\.check\..+\.(?:interval=5s|timeout=2s)`,
	`before_deploy\.timeout=10m0s`,
}, "|") + `)$`)

// checkedMeta is the field in which `drover deploy` repeats the port and the check.
const checkedMeta = "meta.checked"

// Describe translates the result of state.DiffJobs for two versions. items may be nil.
func Describe(diff []state.DiffLine, before, after Version, items Items) []deploy.Change {
	changes := []deploy.Change{}
	if len(diff) == 0 || before.Job == nil {
		return changes
	}

	scopes := scopesOf(before.Job, after.Job)
	for _, s := range scopes {
		changes = append(changes, s.secretChanges(items)...)
	}

	lines, whole := index(diff)
	for _, d := range diff {
		s, path, inWhole := scopes[""], d.Path, false
		for i, c := range d.Path {
			if c == '.' && scopes[d.Path[:i]] != nil {
				s, path = scopes[d.Path[:i]], d.Path[i+1:]
			}
			inWhole = inWhole || (c == '.' && whole[d.Path[:i]])
		}
		if isRepeated(path, d, lines) {
			continue
		}
		isImplied := inWhole && (d.New == "" || usualField.MatchString(path+"="+d.New))

		for _, c := range s.describe(path, d) {
			if c.Kind == deploy.KindImage {
				c.Note = describeCommits(before, after, d)
			}
			if !isImplied || c.Kind != deploy.KindOther {
				changes = append(changes, c)
			}
		}
	}

	slices.SortStableFunc(changes, func(a, b deploy.Change) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Task, b.Task))
	})
	return changes
}

// index returns the lines of a diff by their paths, and the blocks that are added or removed.
func index(diff []state.DiffLine) (lines map[string]state.DiffLine, whole map[string]bool) {
	lines, whole = map[string]state.DiffLine{}, map[string]bool{}
	for _, d := range diff {
		lines[d.Path] = d
		whole[d.Path] = d.Old+d.New == present
		if block, found := strings.CutSuffix(d.Path, "before_deploy.command"); found { // it has no separate line
			whole[block+"before_deploy"] = d.Old == "" || d.New == ""
		}
	}
	return lines, whole
}

// isRepeated reports whether other lines of a diff show the change of d, whose path below its scope is given.
func isRepeated(path string, d state.DiffLine, lines map[string]state.DiffLine) bool {
	has := func(other string) bool { return lines[other].Path != "" }
	value, isService := d.Old+d.New, strings.HasPrefix(path, "service.")

	switch block := d.Path[:strings.LastIndex(d.Path, ".")+1]; {
	case value == present && isService:
		return has(d.Path+".port") || has(d.Path+".type")
	case value == present:
		return strings.HasPrefix(path, "volume") && !strings.HasSuffix(path, ".snapshot.")
	case isService && strings.HasSuffix(path, ".type"):
		return has(block+"path") && slices.Contains([]string{"http", "tcphttp", "httptcp"}, value)
	case path == "update.auto_promote": // it means nothing without canaries
		return has(block+"canary") && lines[block+"canary"].New == ""
	}
	return path == checkedMeta
}

func describeCommits(before, after Version, image state.DiffLine) string {
	old, _ := before.Release.Build(image.Old)
	updated, _ := after.Release.Build(image.New)
	switch from, to := old.Revision(), updated.Revision(); {
	case to == "":
		return ""
	case from == "" || from == to:
		return "commit " + to
	default:
		return "commit " + from + " => " + to
	}
}

// scope is a job, a group or a task.
type scope struct {
	group, task string
	prefix      string // of its settings

	mounted    map[string]bool       // of a group, the labels of the volumes that a task mounts
	sources    [2]map[string]string  // of a task, the volumes that it mounts by their labels, before and after
	secrets    [2]map[string]*secret // of a task, before and after
	generated  map[string]bool       // by destination, whether a template stands for a secret in both versions
	namedItems []string              // that its env file gains or loses, if a change lists them
}

// scopesOf returns the scopes of two versions by their paths.
func scopesOf(versions ...*state.Job) map[string]*scope {
	groups, tasks := map[string]*scope{}, map[string]*scope{}
	for i, j := range versions {
		for _, g := range j.TaskGroups {
			group := cmp.Or(groups["group."+g.Name], &scope{group: g.Name, mounted: map[string]bool{}})
			groups["group."+g.Name] = group
			for _, t := range g.Tasks {
				path := "group." + g.Name + ".task." + t.Name
				if tasks[path] == nil {
					tasks[path] = &scope{group: g.Name, task: t.Name, generated: map[string]bool{}}
				}
				tasks[path].secrets[i] = secretsOf(&t, tasks[path].generated)

				tasks[path].sources[i] = map[string]string{}
				for _, m := range t.VolumeMounts {
					group.mounted[m.Volume], tasks[path].sources[i][m.Volume] = true, g.Volumes[m.Volume].Source
				}
			}
		}
	}

	all := map[string]*scope{"": {}}
	for _, siblings := range []map[string]*scope{groups, tasks} {
		for path, s := range siblings {
			all[path] = s
			if len(siblings) > 1 { // a Compose service is a group and a task of one name
				s.prefix = strings.Join(slices.Compact([]string{s.group, cmp.Or(s.task, s.group)}), "/") + ": "
			}
		}
	}
	return all
}

func (s *scope) change(kind, setting, old, updated string) deploy.Change {
	return deploy.Change{Kind: kind, Group: s.group, Task: s.task, Setting: s.prefix + setting, Old: old, New: updated}
}

var (
	templatePath = regexp.MustCompile(`^template\."([^"]+)"`)
	sourcePath   = regexp.MustCompile(`^volume\.(.+)\.source$`)
	mountPath    = regexp.MustCompile(`^volume_mount\."(.+)"\.volume$`)
	secretValue  = regexp.MustCompile(`^\$\{secret\.([\w-]+)\.([^}]+)}$`)
	hostRule     = regexp.MustCompile("Host(?:SNI)?\\(`([^`]+)`")
)

// describe returns the changes for a line, whose path below s is given.
func (s *scope) describe(path string, d state.DiffLine) []deploy.Change {
	if name, isEnv := strings.CutPrefix(path, "env."); isEnv {
		return s.describeEnv(name, d)
	}

	template, source := templatePath.FindStringSubmatch(path), sourcePath.FindStringSubmatch(path)

	switch {
	case template != nil && s.generated[template[1]]:
		return nil
	case mountPath.MatchString(path) && s.sources[0][d.Old] != s.sources[1][d.New]:
		d.Old, d.New = s.sources[0][d.Old], s.sources[1][d.New]
	case source != nil && s.mounted[source[1]] && (d.Old == "" || d.New == ""): // the line of its mount names it
		return nil
	case strings.HasSuffix(path, ".tags"):
		hosts := s.listChanges(deploy.KindHost, "host", submatches(hostRule, d.Old), submatches(hostRule, d.New))
		return append(hosts, s.change(deploy.KindOther, path, d.Old, d.New))
	}

	for _, t := range terms {
		if !t.path.MatchString(path) {
			continue
		}

		setting := strings.TrimSuffix(t.path.ReplaceAllString(path, t.name), " of service "+s.group)
		if t.isList {
			if changes := s.listChanges(t.kind, setting, elements(d.Old), elements(d.New)); changes != nil {
				return changes
			}
		}
		return []deploy.Change{s.change(t.kind, setting, d.Old, d.New)}
	}
	return []deploy.Change{s.change(deploy.KindOther, path, d.Old, d.New)}
}

func (s *scope) describeEnv(name string, d state.DiffLine) []deploy.Change {
	secret := secretValue.FindStringSubmatch(cmp.Or(d.New, d.Old))
	wasSecret := secretValue.MatchString(d.Old)

	switch {
	case secret == nil || (wasSecret && d.New != ""):
		return []deploy.Change{s.change(deploy.KindEnv, "env "+name, d.Old, d.New)}
	case secret[1] == envFileLabel && slices.Contains(s.namedItems, secret[2]):
		return nil
	case wasSecret:
		return []deploy.Change{s.change(deploy.KindSecret, "secret", name, "")}
	}
	// A plain value that it replaces may be the same secret.
	return []deploy.Change{s.change(deploy.KindSecret, "secret", "", name)}
}

// listChanges returns a change for each element that only one of the lists has.
func (s *scope) listChanges(kind, setting string, old, updated []string) (changes []deploy.Change) {
	for _, element := range old {
		if !slices.Contains(updated, element) {
			changes = append(changes, s.change(kind, setting, element, ""))
		}
	}
	for _, element := range updated {
		if !slices.Contains(old, element) {
			changes = append(changes, s.change(kind, setting, "", element))
		}
	}
	return changes
}

func elements(list string) (all []string) {
	_ = json.Unmarshal([]byte(list), &all) // any other value has no elements
	return all
}

// submatches returns the distinct texts that the first group of a pattern matches.
func submatches(pattern *regexp.Regexp, text string) (all []string) {
	for _, m := range pattern.FindAllStringSubmatch(text, -1) {
		all = append(all, m[1])
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func ifSet(value, text string) string {
	if value == "" {
		return ""
	}
	return text
}

// WithoutConfinement returns a copy of a job without VolumeRequest.NoHostVolume. The cluster sets that field in a new
// version when a confined token submits, starts or scales the job, although the user has changed nothing.
func WithoutConfinement(j *state.Job) *state.Job {
	bare := *j
	bare.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range bare.TaskGroups {
		g := &bare.TaskGroups[i]
		g.Volumes = maps.Clone(g.Volumes)
		for label, r := range g.Volumes {
			r.NoHostVolume = false
			g.Volumes[label] = r
		}
	}
	return &bare
}
