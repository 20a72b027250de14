package e2e

import "testing"

// TestE2EDashboardLoadsAgain fails requests for the page's files, as Chromium does if an address of its host changes.
func TestE2EDashboardLoadsAgain(t *testing.T) {
	slow(t)
	c, b := loneBrowser(t)
	url := c.dashboardOf(withServices("db"))
	for _, file := range []string{"map.js", "style.css"} {
		b.call("Network.setBlockedURLs", params{"urls": []string{url + file}})
		b.call("Page.navigate", params{"url": url + "?" + file})
		b.await(`document.readyState == "complete" && location.search == "?` + file + `"`)
		b.call("Network.setBlockedURLs", params{"urls": []string{}})
		b.await(`getComputedStyle($("#services")).borderTopStyle == "solid"`)
	}
}
