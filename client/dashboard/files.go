package dashboard

import (
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"io"
	"net/http"
	"path"
	"strings"
)

//go:embed static
var static embed.FS

// inlineScriptHash returns the source expression that allows the script in index.html.
func inlineScriptHash() string {
	page, _ := static.ReadFile("static/index.html") // it is embedded
	_, script, _ := strings.Cut(string(page), "<script>")
	script, _, _ = strings.Cut(script, "</script>")
	sum := sha256.Sum256([]byte(script))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}

// serveFile serves a file of the page. Its type does not depend on the host's tables, as it would with package mime.
func serveFile(w http.ResponseWriter, r *http.Request) {
	name := r.URL.Path
	if name == "/" {
		name = "/index.html"
	}
	content, err := static.ReadFile("static" + name)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	types := map[string]string{
		".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml",
	}
	w.Header().Set("Content-Type", types[path.Ext(name)]+"; charset=utf-8")
	body := io.Writer(w)
	if z := compress(w, r); z != nil {
		defer z.Close()
		body = z
	}
	body.Write(content) //nolint:errcheck // the client has gone
}

// compress returns a writer for a compressed body, or nil if the client does not accept one.
func compress(w http.ResponseWriter, r *http.Request) *gzip.Writer {
	if !strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		return nil
	}
	w.Header().Set("Content-Encoding", "gzip")
	return gzip.NewWriter(w)
}
