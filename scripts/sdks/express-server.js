// Reports what Express reads from a request, for the differential test of internal/call/request. Prints its port.
import express from "express";

/** @param {boolean} extended whether names with brackets are nested */
function reporter(extended) {
  const app = express();
  app.set("query parser", extended ? "extended" : "simple");
  // Conditions read a body without a Content-Type as JSON, which Express does only when it is told to.
  app.use(express.json({ type: (req) => !req.get("Content-Type") || req.is("json") }), express.urlencoded({ extended }));
  app.use((req, res) => res.json({ query: req.query, body: req.body }));
  app.use((error, req, res, next) => res.status(400).end());
  return app;
}

const server = express()
  .use("/extended", reporter(true))
  .use("/simple", reporter(false))
  .listen(0, "127.0.0.1", () => console.log(server.address().port));
