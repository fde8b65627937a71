package forge

import (
	"errors"
	"net/url"
	"strings"

	"github.com/drover-io/drover/apply/git/gitfetch"
)

// Repository identifies a repository at its forge.
type Repository struct {
	URL string // as given to git
	// ForgeURL is the address of the forge's start page. Without it, the forge is at the host of URL.
	ForgeURL string
	Token    string
	CACert   string // PEM certificates that are trusted in addition to those of the system
}

// Site returns the address of the forge's start page, without a trailing slash.
func (r Repository) Site() (*url.URL, error) {
	site, _, err := r.locate()
	return site, err
}

// locate returns the forge's start page and the repository's path below it, such as "acme/infra".
func (r Repository) locate() (site *url.URL, project string, err error) {
	remote, err := gitfetch.ParseURL(r.URL, true)
	if err != nil {
		return nil, "", err
	}
	project = remote.Path
	overHTTP := remote.Scheme == "http" || remote.Scheme == "https"

	switch {
	case r.ForgeURL != "":
		site, err = url.Parse(strings.TrimRight(r.ForgeURL, "/"))
		if err != nil || !isStartPage(site) {
			return nil, "", errors.New("the forge's URL must have the form https://HOST[:PORT][/PATH]")
		}
		if overHTTP { // only such a URL includes the forge's path
			project = strings.TrimPrefix("/"+project, site.Path+"/")
			project = strings.TrimPrefix(project, "/")
		}
	case overHTTP:
		site = &url.URL{Scheme: remote.Scheme, Host: strings.ToLower(remote.Host)}
	default:
		site = &url.URL{Scheme: "https", Host: webHost(remote.Host)}
	}

	if !strings.Contains(project, "/") {
		return nil, "", errors.New("the repository's path must have the form OWNER/NAME")
	}
	return site, project, nil
}

func isStartPage(u *url.URL) bool {
	hasExtras := u.User != nil || u.RawQuery != "" || u.Fragment != ""
	return (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" && !hasExtras
}

// webHost returns the host of the forge that serves a remote without HTTP.
func webHost(hostPort string) string {
	switch host := strings.ToLower((&url.URL{Host: hostPort}).Hostname()); {
	case host == "ssh.github.com": // SSH on port 443
		return "github.com"
	case host == "altssh.gitlab.com":
		return "gitlab.com"
	case strings.Contains(host, ":"):
		return "[" + host + "]"
	default:
		return host
	}
}

// endpoint is a repository in one forge's API.
type endpoint struct {
	url    string
	gitLab bool
}

// endpoints returns where the repository may be. Only the hosted forges can be told by their names; the others have
// distinct API paths on the same host.
func (r Repository) endpoints() ([]endpoint, error) {
	site, project, err := r.locate()
	if err != nil {
		return nil, err
	}
	gitLab := endpoint{url: site.String() + "/api/v4/projects/" + url.PathEscape(project), gitLab: true}

	// Other forges have no subgroups, so what precedes OWNER/NAME is the path of the forge.
	parts := strings.Split(project, "/")
	prefix, name := parts[:len(parts)-2], parts[len(parts)-2:]
	repos := func(root *url.URL, api string) endpoint {
		return endpoint{url: root.JoinPath(prefix...).JoinPath(api, "repos").JoinPath(name...).String()}
	}

	switch {
	case site.Host == "gitlab.com":
		return []endpoint{gitLab}, nil
	case site.Host == "github.com", strings.HasSuffix(site.Host, ".ghe.com"):
		return []endpoint{repos(&url.URL{Scheme: "https", Host: "api." + site.Host, Path: "/"}, "")}, nil
	}
	return []endpoint{repos(site, "api/v1"), gitLab, repos(site, "api/v3")}, nil
}
