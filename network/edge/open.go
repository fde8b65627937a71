package edge

import (
	"errors"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"
)

// openAgain is how soon a door is tried again that another program had.
const openAgain = 5 * time.Second

// shut is a door that could not be opened.
type shut struct {
	err   error
	again time.Time
}

// names are the doors for questions.
func (c *Config) names() []door { return []door{{"udp", c.Addr}, {"tcp", c.Addr}} }

// web is the door for requests at a port.
func (c *Config) web(port int) door { return door{"tcp", netip.AddrPortFrom(c.Web, uint16(port))} }

// doors are those that a View asks for. Those for requests are open from the first route on, unless an allocation of
// this node has the port.
func (c *Config) doors(v View, open doors) []door {
	wanted := c.names()
	for _, port := range []int{httpPort, httpsPort} {
		d := c.web(port)
		unsure := v.Table == nil || v.Old // whether there is a route: an open door stays
		if (v.routed() || unsure && open[d] != nil) && !slices.Contains(v.Taken, port) {
			wanted = append(wanted, d)
		}
	}
	return wanted
}

// openDoors opens and closes what the newest View asks for.
func (p *Process) openDoors() {
	wanted := p.cfg.doors(p.current(), p.kept)
	for d, f := range p.kept {
		if !slices.Contains(wanted, d) {
			_ = f.Close()
			delete(p.kept, d)
		}
	}
	for d := range p.shut {
		if !slices.Contains(wanted, d) {
			delete(p.shut, d)
		}
	}
	now := time.Now()
	for _, d := range wanted {
		if p.kept[d] != nil || now.Before(p.shut[d].again) {
			continue
		}
		letting := p.lets(d) // asked first: the edge may let go, and say so, while the attempt fails
		if f, err := d.open(); err != nil {
			p.shut[d] = shut{err: err}
			if !letting { // else the edge is about to, and says so
				p.shut[d] = shut{err, now.Add(openAgain)}
			}
		} else {
			p.kept[d] = f
			delete(p.shut, d)
		}
	}
	p.noteDoors(wanted)
}

// noteDoors publishes which sockets are open. It also restores the DNS address, which a network manager may have
// removed: the sockets that are bound to it then work again.
func (p *Process) noteDoors(wanted []door) {
	var lost error
	if p.kept[p.cfg.names()[0]] != nil {
		lost = claim(p.cfg.Addr.Addr())
	}
	p.settle(func(s *status) {
		s.open = nil
		s.names = ""
		s.web = ""
		s.shared = false
		if lost != nil {
			s.names = lost.Error()
		}
		for d := range p.kept {
			s.open = append(s.open, d.String())
		}
		for _, d := range wanted {
			if err := p.shut[d].err; err != nil && d.at.Port() == namesPort {
				s.names = err.Error()
				s.shared = errors.Is(err, errOtherAgent)
			} else if err != nil {
				s.web = strings.TrimPrefix(s.web+"; "+err.Error(), "; ")
			}
		}
	})
}

// adopt keeps sockets of an edge that another agent opened, and returns which the edge has. Others are closed.
func (p *Process) adopt(files []*os.File) (has []door) {
	got := doors{}
	_, _ = got.take(files) // what is no socket is not kept
	for d, f := range got {
		ours := slices.Contains(p.cfg.names(), d) || d == p.cfg.web(httpPort) || d == p.cfg.web(httpsPort)
		if ours {
			has = append(has, d)
		}
		if !ours || p.kept[d] != nil {
			_ = f.Close()
			continue
		}
		p.kept[d] = f
	}
	return has
}
