package assenthttp

import (
	"net/http"
	"strings"
)

// The headers of a request and its response.
const (
	ContextHeader = "Assent-Context"
	VoteHeader    = "Assent-Vote"
)

// addToList adds a word to a header's list, unless it is there. It joins the lines, because old caches read only one.
func addToList(header http.Header, name, word string) {
	list := strings.Join(header[name], ", ")
	for _, present := range strings.Split(list, ",") {
		if strings.EqualFold(strings.TrimSpace(present), word) {
			return
		}
	}
	if list != "" {
		word = list + ", " + word
	}
	header.Set(name, word)
}

// dropVotes removes the vote from the header, even as a trailer or under a name in another case.
func dropVotes(header http.Header) {
	for name := range header {
		if strings.EqualFold(strings.TrimPrefix(name, http.TrailerPrefix), VoteHeader) {
			delete(header, name)
		}
	}
}

// markPlain keeps a cache from answering a call with this response. RFC 9111, section 4.1.
func markPlain(header http.Header) {
	dropVotes(header)
	addToList(header, "Vary", ContextHeader)
}

// markJoined adds the vote unless it is "", and keeps caches from storing it.
func markJoined(header http.Header, vote string) {
	markPlain(header)
	header.Set("Cache-Control", "no-store")
	if vote != "" {
		header.Set(VoteHeader, vote)
	}
}

// withoutContext returns a copy of the request.
func withoutContext(r *http.Request) *http.Request {
	copied := *r
	copied.Header = r.Header.Clone()
	copied.Header.Del(ContextHeader)
	return &copied
}
