package openapi

import (
	"maps"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/listing"
)

// queryParameter describes a query parameter.
type queryParameter struct {
	schema object
	doc    string
}

// queryParameters returns every query parameter of the route table by name. A name has the same meaning on all routes.
func queryParameters() map[string]queryParameter {
	all := commonParameters()
	maps.Copy(all, logParameters())
	maps.Copy(all, listParameters())
	maps.Copy(all, ingressParameters())
	maps.Copy(all, csiParameters())
	maps.Copy(all, imageParameters())
	maps.Copy(all, releaseParameters())
	return all
}

func releaseParameters() map[string]queryParameter {
	return map[string]queryParameter{
		"is_stack": {object{"type": "boolean"}, "the path names a stack, and not a job"},
		"to":       {object{"type": "integer", "format": "uint64", "minimum": 0}, "the version to revert to"},
	}
}

func imageParameters() map[string]queryParameter {
	text, flag := object{"type": "string"}, object{"type": "boolean"}
	number := object{"type": "integer", "format": "uint64", "minimum": 0}
	return map[string]queryParameter{
		"expendable":      {flag, "list instead the old builds that may give way to a namespace's new import"},
		"min_age":         {text, "omit the images that were imported more recently; 1h by default"},
		"namespace_limit": {number, "bytes that the namespace's imports may use; servers set it for deployers"},
	}
}

func csiParameters() map[string]queryParameter {
	text := object{"type": "string"}
	return map[string]queryParameter{
		"detach":      {object{"type": "boolean"}, "respond without waiting for the plugin"},
		"plugin_id":   {text, "ID of a CSI plugin"},
		"snapshot_id": {text, "the storage system's ID of a snapshot"},
		"volume_id":   {text, "name of a volume"},
	}
}

// commonParameters returns the parameters that are not specific to one resource.
func commonParameters() map[string]queryParameter {
	text := object{"type": "string"}
	number := object{"type": "integer", "format": "uint64", "minimum": 0}
	flag := object{"type": "boolean"}
	return map[string]queryParameter{
		"all":           {flag, "include allocations that are not ready or have stopped"},
		"choose":        {text, "select a number of allocations, consistently for a key, such as 2|web"},
		"actor":         {text, "only actions by users whose name contains this text"},
		"address":       {text, "address of a server's peer port, or of an agent's gossip port"},
		"command":       {text, "a JSON array of the program and its arguments"},
		"cas":           {number, "write only if this matches the stored ModifyIndex; 0 if the object must not exist"},
		"previous":      {flag, "read the log from before the last restart"},
		"since":         {text, "only newer entries: a duration such as 5m, or a time such as 2026-01-02T15:04:05Z"},
		"consistent":    {flag, "have the leader confirm its leadership before responding"},
		"details":       {flag, "include each job's images and ingress routes"},
		"search":        {text, "only those with this text in a name, namespace, job ID, image or host name"},
		"copies":        {number, "number of nodes that store the image"},
		"debug":         {number, "format of a profile: 0 is binary, 1 and 2 are text"},
		"diff_tag":      {text, "compare every version with the one that has this tag"},
		"changed_after": {number, "also read the running allocations, and those that changed after this index"},
		"diff_version":  {number, "compare every version with this one"},
		"snapshot":      {text, "name of a volume's snapshot"},
		"volume":        {text, "a VolumeDataRequest as JSON"},
		"variable":      {text, "also report whether the caller may write the variable with this path"},
		"reason":        {text, "why the deployment failed"},
		"fail_fast":     {flag, "apply update.fail_fast to all groups"},
		"goal":          {text, "deployed (the default), verified, running, complete, healthy, dead or stopped"},
		"tag":           {text, "name of a tag"},
		"version":       {number, "version of the job; defaults to the current version"},
		"filter": {object{"type": "string", "maxLength": listing.MaxFilterLength},
			`only items that match an expression, such as Status == "running" and Meta.team == "x"`},
		"outbound":          {flag, "do not have the other nodes probe this one"},
		"follow":            {flag, "keep streaming new data"},
		"payload":           {text, "row includes the changed object in each event; none omits it"},
		"every":             {text, "interval between lines, at most 1m; each line lists every changed object once"},
		"force":             {flag, "proceed even if the object is in use"},
		"no_shutdown_delay": {flag, "skip shutdown_delay and send the kill signal immediately"},
		"prepare_first":     {flag, "stop only once a node has the images and secrets of the replacement"},
		"format":            {text, "json or prometheus"},
		"id":                {text, "ID of a server"},
		"idempotency_token": {text, "equivalent to the header " + api.HeaderRequestID},
		"index": {number,
			"block until the state is newer than this Raft index; for events, the index to start at"},
		"lock-acquire":         {flag, "lock the variable; the response has the lock's ID"},
		"lock-renew":           {flag, "restart the TTL of the lock whose ID is in the body"},
		"lock-release":         {flag, "release the lock whose ID is in the body"},
		"rules":                {flag, "include the policy as a policy file"},
		"secret":               {flag, "include the token's secret if it is stored; requires acl:write"},
		"limit":                {number, "maximum number of bytes"},
		"local":                {flag, "apply only on the receiving agent"},
		"log_include_location": {flag, "not supported"},
		"log_json":             {flag, "one JSON object per line"},
		"log_level":            {text, "minimum log level: trace, debug, info, warn or error"},
		"name":                 {text, "name of the image, if the archive has none"},
		"namespace":            {text, "namespace; * lists all namespaces"},
		"next_token":           {text, "start of the next page: the previous response's " + api.HeaderNextToken},
		"node_id":              {text, "ID or name of the agent that should respond; for volumes, ID of a node"},
		"server_id":            {text, "ID or name of the server that should respond, or leader"},
		"nodes":                {text, "IDs of nodes, separated by commas"},
		"node":                 {text, "ID or name of an agent"},
		"offset":               {number, "bytes to skip from the origin"},
		"origin": {object{"type": "string", "enum": []any{api.LogFromStart, api.LogFromEnd}},
			"the position that offset is relative to"},
		"path": {text, "path of a file in the allocation's directory"},
		"per_page": {object{"type": "integer", "minimum": 0, "maximum": api.MaxPage},
			"maximum number of items on a page"},
		"plain":     {flag, "send plain text; false sends the JSON frames that Nomad clients read"},
		"port":      {text, "label or number of a port of the allocation"},
		"prefix":    {text, "only items whose ID has this prefix"},
		"job":       {text, "consider only the job with this ID"},
		"pretty":    {flag, "indent the response"},
		"purge":     {flag, "delete the job once its allocations have stopped"},
		"region":    {text, "reject the request if this is not the agent's region"},
		"resources": {flag, "include the resources of each task"},
		"reverse":   {flag, "reverse the order"},
		"seconds":   {number, "duration in seconds"},
		"source":    {text, "description of where the image came from"},
		"stale":     {flag, "allow any server to respond, even without a leader"},
		"tail":      {number, "number of lines to return from the end"},
		"task":      {text, "name of a task; optional if there is only one"},
		"topic": {object{"type": "array", "items": text},
			"topics of events, such as Job, Job:web or Node:*; repeatable"},
		"tty":          {flag, "allocate a terminal for the command"},
		"type":         {text, "stdout or stderr for logs; server or client for health; csi for volumes and plugins"},
		"user":         {text, "the user of a command in a container: NAME or UID, with an optional :GROUP"},
		"ws_handshake": {flag, "send the token as the first WebSocket message"},
		"wait":         {text, `maximum wait of a blocking query, such as "30s" or "5m"`},
	}
}

// ingressParameters returns the parameters that describe ingress requests.
func ingressParameters() map[string]queryParameter {
	text := object{"type": "string"}
	return map[string]queryParameter{
		"url":     {text, "URL of the request, such as https://www.example.com/shop"},
		"method":  {text, "method of the request; defaults to GET"},
		"header":  {text, "a header of the request, as Name: value; may be repeated"},
		"client":  {text, "IP address of the client"},
		"local":   {text, "IP address of the node at which the request arrives"},
		"service": {text, "only requests to this service"},
		"status":  {text, "only responses with this status, such as 404 or 5xx"},
	}
}

// listParameters returns the parameters of lists that the server sorts.
func listParameters() map[string]queryParameter {
	text := object{"type": "string"}
	return map[string]queryParameter{
		"sort": {text, "fields to sort by, with a leading minus for descending order, such as Type,-SubmitTime; " +
			"with sort, next_token also accepts a number of items to skip"},
		"until": {text, "only older events: a duration such as 5m, or a time such as 2026-01-02T15:04:05Z"},
	}
}

// logParameters returns the parameters of the log routes.
func logParameters() map[string]queryParameter {
	texts := object{"type": "array", "items": object{"type": "string"}}
	return map[string]queryParameter{
		"alloc": {texts, "only allocations with these IDs; repeatable"},
		"group": {object{"type": "string"}, "only allocations of this task group"},
		"match": {texts, "only lines that contain this text, ignoring case, or that match a /regular expression/; if " +
			"repeated, a line must match all"},
		"recent": {object{"type": "boolean"}, "add the jobs' active and last three runs, and the last allocation of " +
			"each group that has none running"},
		"with": {texts, "add the logs of these jobs of the same namespace; repeatable"},
	}
}
