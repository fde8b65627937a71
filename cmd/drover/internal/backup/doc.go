// Package backup implements `drover backup`, which manages off-site backups through the API. It never contacts the
// location itself. Restoring a whole cluster is part of `drover up`.
package backup
