package sources

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/internal/stabletext"
)

// Kind specifies how a source is fetched.
type Kind string

// Kinds of sources.
const (
	HTTP Kind = "http"
	File Kind = "file"
	Git  Kind = "git"
)

// Source is the parsed location of an artifact.
type Source struct {
	Kind     Kind
	URL      *url.URL
	Name     string   // file name, for a single file
	Archive  string   // an element of archives; "" if the file is not unpacked
	Sub      string   // subdirectory to extract from the archive or repository; may be a glob pattern
	Checksum Checksum // checksum of the file before unpacking
	Ref      string   // git only: branch, tag or commit
	Depth    int      // git only: number of commits to fetch; 0 means all
	SSHKey   string   // git only: base64-encoded private key
}

// archives lists the extensions of files that are unpacked. The tar and zip formats hold many files; the others hold
// one.
var archives = []string{"tar.gz", "tar.bz2", "tar.xz", "tar.zst", "tar", "zip", "gz", "bz2", "xz", "zst"}

// archiveAliases maps abbreviated extensions to elements of archives.
var archiveAliases = map[string]string{"tgz": "tar.gz", "tbz2": "tar.bz2", "tbz": "tar.bz2", "txz": "tar.xz",
	"tzst": "tar.zst"}

// options maps each option to the kind of source that it applies to; "" means every kind except Git.
var options = map[string]Kind{"checksum": "", "archive": "", "filename": "", "ref": Git, "depth": Git, "sshkey": Git}

var (
	forcedKind    = regexp.MustCompile(`^([A-Za-z0-9]+)::(.*)$`)
	scpLike       = regexp.MustCompile(`^([\w.-]+@[\w.-]+):([^/].*|/.*)$`)
	userInfo      = regexp.MustCompile(`//[^/?#]*@`)
	interpolation = regexp.MustCompile(`\$\{[^}]*\}`)
)

// Redact returns source in a form that is safe for logs and events. It removes the user, password and query, which may
// contain credentials.
func Redact(source string) string {
	source = userInfo.ReplaceAllString(source, "//")
	if base, query, ok := strings.Cut(source, "?"); ok && query != "" {
		return base + "?…"
	}
	return source
}

// Check validates a source that may contain ${…} expressions whose values are not yet known.
func Check(source string, opts map[string]string) error {
	known := map[string]string{}
	for name, value := range opts {
		if interpolation.MatchString(value) {
			value = ""
		}
		known[name] = value
	}
	if strings.HasPrefix(source, "${") {
		return checkOptions(known)
	}
	_, err := Parse(interpolation.ReplaceAllString(source, "0"), known)
	return err
}

// Parse parses a source and its options. Its errors never contain credentials.
func Parse(source string, opts map[string]string) (Source, error) {
	if err := checkOptions(opts); err != nil {
		return Source{}, err
	}
	s, err := parseURL(source)
	if err != nil {
		return s, err
	}
	query, err := url.ParseQuery(s.URL.RawQuery)
	if err != nil {
		return s, errors.New("the query string (after ?) is malformed")
	}
	merged := map[string]string{}
	for name, kind := range options {
		if (s.Kind == Git) == (kind == Git) && query.Has(name) {
			merged[name] = query.Get(name)
			query.Del(name)
			s.URL.RawQuery = query.Encode()
		}
		if opts[name] != "" {
			merged[name] = opts[name]
		}
	}
	for _, name := range slices.Sorted(maps.Keys(merged)) {
		switch kind := options[name]; {
		case kind == Git && s.Kind != Git:
			return s, fmt.Errorf("option %s applies only to git repositories; add the prefix git:: to the source", name)
		case kind != Git && s.Kind == Git && merged[name] != "":
			return s, fmt.Errorf("option %s does not apply to git repositories; to pin the content, set ref to a "+
				"commit", name)
		}
	}
	if s.Kind == Git {
		return s, s.applyGitOptions(merged)
	}
	return s, s.applyFileOptions(merged)
}

func checkOptions(opts map[string]string) error {
	names := slices.Sorted(maps.Keys(options))
	for _, name := range slices.Sorted(maps.Keys(opts)) {
		if _, ok := options[name]; ok {
			continue
		}
		if suggestion := wording.Nearest(name, names); suggestion != "" {
			return fmt.Errorf("unknown option %q, did you mean %q", name, suggestion)
		}
		return fmt.Errorf("unknown option %q (valid options: %s); put parameters for the server in the query string "+
			"of the source",
			name, strings.Join(names, ", "))
	}
	return nil
}

// parseURL determines the kind and the URL of a source.
func parseURL(source string) (Source, error) {
	var s Source
	text := source
	if m := forcedKind.FindStringSubmatch(text); m != nil {
		switch k := stabletext.ToLower(m[1]); k {
		case "git", "file", "http":
			s.Kind, text = Kind(k), m[2]
		case "https":
			s.Kind, text = HTTP, m[2]
		default:
			return s, unsupported(m[1] + "::")
		}
	}
	var git bool
	if text, git = expandShorthand(text); git {
		s.Kind = Git
	}
	u, err := url.Parse(text)
	if err != nil {
		return s, fmt.Errorf("%q is not a URL", Redact(source)) // err would include the credentials
	}
	kind, ok := map[string]Kind{"http": HTTP, "https": HTTP, "file": File, "ssh": Git, "git": Git}[u.Scheme]
	switch {
	case u.Scheme == "":
		return s, fmt.Errorf("must be a URL, such as https://example.org/app.tar.gz, not %q", Redact(source))
	case !ok:
		return s, unsupported(u.Scheme + "://")
	case kind != File && u.Host == "":
		return s, fmt.Errorf("%q has no host", Redact(source))
	}
	before, _, _ := strings.Cut(u.Path, "//")
	if s.Kind == "" && kind == HTTP && strings.HasSuffix(before, ".git") {
		kind = Git
	}
	if s.Kind == "" {
		s.Kind = kind
	}
	s.URL = u
	return s, nil
}

func unsupported(scheme string) error {
	return fmt.Errorf("%s is not supported; use https, http, git or file (for S3 and similar stores, use an https "+
		"URL, which may be presigned)", scheme)
}

// expandShorthand converts absolute paths, scp-style addresses and shorthands such as github.com/a/b to URLs. git is
// true if the source can only be a git repository.
func expandShorthand(text string) (full string, git bool) {
	if strings.HasPrefix(text, "/") {
		return "file://" + text, false
	}
	if m := scpLike.FindStringSubmatch(text); m != nil && !strings.Contains(text, "://") {
		return "ssh://" + m[1] + "/" + strings.TrimPrefix(m[2], "/"), true
	}
	for _, host := range []string{"github.com/", "gitlab.com/", "bitbucket.org/"} {
		if !strings.HasPrefix(text, host) {
			continue
		}
		repoPath, query, hasQuery := strings.Cut(text, "?")
		parts := strings.SplitN(repoPath, "/", 4)
		if len(parts) < 3 {
			return text, false
		}
		full = "https://" + strings.Join(parts[:2], "/") + "/" + strings.TrimSuffix(parts[2], ".git") + ".git"
		if len(parts) == 4 {
			full += "//" + strings.TrimPrefix(parts[3], "/")
		}
		if hasQuery {
			full += "?" + query
		}
		return full, true
	}
	return text, false
}

// applyGitOptions applies the options and the subdirectory of a git source.
func (s *Source) applyGitOptions(opts map[string]string) error {
	s.Ref, s.SSHKey = opts["ref"], opts["sshkey"]
	if strings.HasPrefix(s.Ref, "-") {
		return fmt.Errorf("ref %q is not the name of a branch, a tag or a commit", s.Ref)
	}
	if d := opts["depth"]; d != "" {
		n, err := strconv.Atoi(d)
		if err != nil || n < 1 {
			return fmt.Errorf("depth must be a number of commits, not %q", d)
		}
		s.Depth = n
	}
	return s.splitSubdir()
}

// applyFileOptions applies the options and the subdirectory of a file or HTTP source.
func (s *Source) applyFileOptions(opts map[string]string) (err error) {
	if s.Kind == File && s.URL.Host != "" && s.URL.Host != "localhost" {
		return fmt.Errorf("a file URL cannot have a host; use file:///%s/…", s.URL.Host)
	}
	if s.Checksum, err = parseChecksum(opts["checksum"]); err != nil {
		return err
	}
	before, _, hasSubdir := strings.Cut(s.URL.Path, "//")
	if hasSubdir && (archiveOf(before) != "" || slices.Contains(archives, opts["archive"]) ||
		archiveAliases[opts["archive"]] != "") {
		if err := s.splitSubdir(); err != nil {
			return err
		}
	}
	if !strings.HasSuffix(s.URL.Path, "/") && s.URL.Path != "" {
		s.Name = path.Base(s.URL.Path)
	}
	if name := opts["filename"]; name != "" {
		if name != filepath.Base(name) || name == ".." || name == "." {
			return fmt.Errorf("filename must be a name without a directory, not %q", name)
		}
		s.Name = name
	}
	return s.setArchive(opts["archive"])
}

// setArchive determines the archive format from the archive option or the file extension.
func (s *Source) setArchive(option string) error {
	switch option {
	case "false", "no", "0":
		return nil
	case "", "true":
		s.Archive = cmp.Or(archiveOf(s.URL.Path), archiveOf(s.Name)) // some URLs end in an ID instead of a file name
		return nil
	}
	s.Archive = option
	if archiveAliases[option] != "" {
		s.Archive = archiveAliases[option]
	}
	if !slices.Contains(archives, s.Archive) {
		return fmt.Errorf("archive must be false or one of %s, not %q", strings.Join(archives, ", "), option)
	}
	return nil
}

// splitSubdir moves the part of the URL path after // into s.Sub.
func (s *Source) splitSubdir() error {
	before, sub, hasSubdir := strings.Cut(s.URL.Path, "//")
	if !hasSubdir {
		return nil
	}
	s.URL.Path, s.URL.RawPath = before, ""
	s.Sub = path.Clean(sub)
	if sub == "" {
		s.Sub = ""
	} else if !filepath.IsLocal(s.Sub) {
		return fmt.Errorf("subdirectory %q (after //) is outside the archive or repository", sub)
	}
	return nil
}

// archiveOf returns the archive format indicated by the extension of name, or "" if it is not an archive.
func archiveOf(name string) string {
	name = stabletext.ToLower(name)
	for _, kind := range archives {
		if strings.HasSuffix(name, "."+kind) {
			return kind
		}
	}
	return archiveAliases[strings.TrimPrefix(path.Ext(name), ".")]
}
