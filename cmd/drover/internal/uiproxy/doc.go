// Package uiproxy serves the CLI's web UI for several regions on a loopback port.
//
//	/ui/                the pages that combine all regions
//	/region/NAME/ui/    the pages of one region
//	/v1/…?region=NAME   the API of one region, called with the user's token for that region
//	/v1/…?region=*      the overviews or jobs of all regions
//
// It owns: the browser's session, and the boundary between the browser and the regions. Regions do not trust each
// other, but their responses share one origin. Pages and scripts therefore come only from this binary, only listed
// headers are forwarded in either direction, and no response of a region can be a page, a script or a redirect.
//
// The session is a header and not a cookie, because browsers send cookies to every port of a host.
//
// It refuses: handling the regions' tokens and certificates, which their transports do.
package uiproxy
