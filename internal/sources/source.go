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

	"github.com/drover-io/drover/internal/nearest"
)

// Kind is how a source is fetched.
type Kind string

// Kinds of sources.
const (
	HTTP Kind = "http"
	File Kind = "file"
	Git  Kind = "git"
)

// Source is where an artifact comes from.
type Source struct {
	Kind     Kind
	URL      *url.URL
	Name     string   // of a single file
	Archive  string   // one of the archives below; "" is not unpacked
	Sub      string   // only this part of the archive or repository
	Checksum Checksum // of the file, before it is unpacked
	Ref      string   // of git: a branch, a tag or a commit
	Depth    int      // of git: so many commits; 0 means all
	SSHKey   string   // of git: a private key in base64
}

// archives are the endings of files that are unpacked. Those with "tar" and zip hold many files, the others one.
var archives = []string{"tar.gz", "tar.bz2", "tar.xz", "tar.zst", "tar", "zip", "gz", "bz2", "xz", "zst"}

// short are other endings for the same.
var short = map[string]string{"tgz": "tar.gz", "tbz2": "tar.bz2", "tbz": "tar.bz2", "txz": "tar.xz", "tzst": "tar.zst"}

// options are those that a source may have, by the kind that they are for; "" is all that is a file.
var options = map[string]Kind{"checksum": "", "archive": "", "filename": "", "ref": Git, "depth": Git, "sshkey": Git}

var (
	forced   = regexp.MustCompile(`^([A-Za-z0-9]+)::(.*)$`)
	scpLike  = regexp.MustCompile(`^([\w.-]+@[\w.-]+):([^/].*|/.*)$`)
	userInfo = regexp.MustCompile(`//[^/?#]*@`)
	unknown  = regexp.MustCompile(`\$\{[^}]*\}`)
)

// Hide is a source as logs and events may show it: without user, password and query, where credentials stand.
func Hide(source string) string {
	source = userInfo.ReplaceAllString(source, "//")
	if shown, query, ok := strings.Cut(source, "?"); ok && query != "" {
		return shown + "?…"
	}
	return source
}

// Check finds mistakes in a source whose expressions, ${…}, are not known yet.
func Check(source string, with map[string]string) error {
	known := map[string]string{}
	for name, value := range with {
		if unknown.MatchString(value) {
			value = ""
		}
		known[name] = value
	}
	if strings.HasPrefix(source, "${") {
		return checkOptions(known)
	}
	_, err := Parse(unknown.ReplaceAllString(source, "0"), known)
	return err
}

// Parse reads a source. Its errors hold no credentials.
func Parse(source string, with map[string]string) (Source, error) {
	if err := checkOptions(with); err != nil {
		return Source{}, err
	}
	s, err := locate(source)
	if err != nil {
		return s, err
	}
	query, err := url.ParseQuery(s.URL.RawQuery)
	if err != nil {
		return s, errors.New("the part behind ? is not written as in a URL")
	}
	set := map[string]string{}
	for name, kind := range options {
		if (s.Kind == Git) == (kind == Git) && query.Has(name) {
			set[name] = query.Get(name)
			query.Del(name)
			s.URL.RawQuery = query.Encode()
		}
		if with[name] != "" {
			set[name] = with[name]
		}
	}
	for _, name := range slices.Sorted(maps.Keys(set)) {
		switch kind := options[name]; {
		case kind == Git && s.Kind != Git:
			return s, fmt.Errorf("%s is an option of git; write git:: in front of the source", name)
		case kind != Git && s.Kind == Git && set[name] != "":
			return s, fmt.Errorf("a git repository has no %s; for certain content set ref to a commit", name)
		}
	}
	if s.Kind == Git {
		return s, s.repository(set)
	}
	return s, s.file(set)
}

func checkOptions(with map[string]string) error {
	names := slices.Sorted(maps.Keys(options))
	for _, name := range slices.Sorted(maps.Keys(with)) {
		if _, ok := options[name]; ok {
			continue
		}
		if near := nearest.Name(name, names); near != "" {
			return fmt.Errorf("there is no option %q, did you mean %q", name, near)
		}
		return fmt.Errorf("there is no option %q, only %s; what the server is to read goes behind ? in the source",
			name, strings.Join(names, ", "))
	}
	return nil
}

// locate finds out the kind and the URL.
func locate(source string) (Source, error) {
	var s Source
	text := source
	if m := forced.FindStringSubmatch(text); m != nil {
		switch k := strings.ToLower(m[1]); k {
		case "git", "file", "http":
			s.Kind, text = Kind(k), m[2]
		case "https":
			s.Kind, text = HTTP, m[2]
		default:
			return s, unsupported(m[1] + "::")
		}
	}
	var git bool
	if text, git = spellOut(text); git {
		s.Kind = Git
	}
	u, err := url.Parse(text)
	if err != nil {
		return s, fmt.Errorf("%q is not a URL", Hide(source)) // the error itself shows all of it
	}
	kind, ok := map[string]Kind{"http": HTTP, "https": HTTP, "file": File, "ssh": Git, "git": Git}[u.Scheme]
	switch {
	case u.Scheme == "":
		return s, fmt.Errorf("must be a URL, such as https://example.org/app.tar.gz, is %q", Hide(source))
	case !ok:
		return s, unsupported(u.Scheme + "://")
	case kind != File && u.Host == "":
		return s, fmt.Errorf("%q names no server", Hide(source))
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
	return fmt.Errorf("%s is not supported: sources are https, http, git and file; objects of S3 and its like have "+
		"https addresses, signed ones too", scheme)
}

// spellOut makes URLs of what people write for short. git says that it can be nothing else.
func spellOut(text string) (full string, git bool) {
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
		where, query, asks := strings.Cut(text, "?")
		parts := strings.SplitN(where, "/", 4)
		if len(parts) < 3 {
			return text, false
		}
		full = "https://" + strings.Join(parts[:2], "/") + "/" + strings.TrimSuffix(parts[2], ".git") + ".git"
		if len(parts) == 4 {
			full += "//" + strings.TrimPrefix(parts[3], "/")
		}
		if asks {
			full += "?" + query
		}
		return full, true
	}
	return text, false
}

// repository reads what is left of the source of a git repository.
func (s *Source) repository(set map[string]string) error {
	s.Ref, s.SSHKey = set["ref"], set["sshkey"]
	if strings.HasPrefix(s.Ref, "-") {
		return fmt.Errorf("ref %q is not the name of a branch, a tag or a commit", s.Ref)
	}
	if d := set["depth"]; d != "" {
		n, err := strconv.Atoi(d)
		if err != nil || n < 1 {
			return fmt.Errorf("depth must be a number of commits, is %q", d)
		}
		s.Depth = n
	}
	return s.split()
}

// file reads what is left of the source of a file.
func (s *Source) file(set map[string]string) (err error) {
	if s.Kind == File && s.URL.Host != "" && s.URL.Host != "localhost" {
		return fmt.Errorf("a file is on the node itself: write file:///%s/…", s.URL.Host)
	}
	if s.Checksum, err = parseChecksum(set["checksum"]); err != nil {
		return err
	}
	before, _, parted := strings.Cut(s.URL.Path, "//")
	if parted && (archiveOf(before) != "" || slices.Contains(archives, set["archive"])) {
		if err := s.split(); err != nil {
			return err
		}
	}
	if !strings.HasSuffix(s.URL.Path, "/") && s.URL.Path != "" {
		s.Name = path.Base(s.URL.Path)
	}
	if name := set["filename"]; name != "" {
		if name != filepath.Base(name) || name == ".." || name == "." {
			return fmt.Errorf("filename must be a name without a directory, is %q", name)
		}
		s.Name = name
	}
	return s.packing(set["archive"])
}

// packing finds out how to unpack the file.
func (s *Source) packing(set string) error {
	switch set {
	case "false", "no", "0":
		return nil
	case "", "true":
		s.Archive = cmp.Or(archiveOf(s.URL.Path), archiveOf(s.Name)) // some URLs end with a number
		return nil
	}
	s.Archive = set
	if short[set] != "" {
		s.Archive = short[set]
	}
	if !slices.Contains(archives, s.Archive) {
		return fmt.Errorf("archive must be false or one of %s, is %q", strings.Join(archives, ", "), set)
	}
	return nil
}

// split takes the path within the archive or the repository off the URL.
func (s *Source) split() error {
	before, sub, parted := strings.Cut(s.URL.Path, "//")
	if !parted {
		return nil
	}
	s.URL.Path, s.URL.RawPath = before, ""
	s.Sub = path.Clean(sub)
	if sub == "" {
		s.Sub = ""
	} else if !filepath.IsLocal(s.Sub) {
		return fmt.Errorf("the path behind //, %q, leads out of what is fetched", sub)
	}
	return nil
}

// archiveOf is the kind of archive that a path ends with; "" for another file.
func archiveOf(name string) string {
	name = strings.ToLower(name)
	for _, kind := range archives {
		if strings.HasSuffix(name, "."+kind) {
			return kind
		}
	}
	return short[strings.TrimPrefix(path.Ext(name), ".")]
}
