// An OpenID Connect provider on loopback, with tls.crt and tls.key of the working folder. It answers each input line:
//   rotate RS256|ES256   serves with a new key in place of the old one, and prints the issuer
//   login hub|other      signs ada in to that client by the authorization code flow, and prints her ID token
//   down, up             drops all requests, or serves them again
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import { createInterface } from "node:readline";
import Provider from "oidc-provider";

console.info = console.error;
let provider, isUp;
const server = createServer({ cert: readFileSync("tls.crt"), key: readFileSync("tls.key") }, (request, response) => {
  response.setHeader("connection", "close");
  if (!isUp) return request.socket.destroy();
  return request.url.startsWith("/interaction/") ? consent(request, response) : provider.callback()(request, response);
});
await once(server.listen(0, "127.0.0.1"), "listening");
const issuer = `https://127.0.0.1:${server.address().port}`;
const redirect_uri = `${issuer}/done`;

function rotate(alg) {
  const { privateKey } = generateKeyPairSync(alg === "RS256" ? "rsa" : "ec", { modulusLength: 2048, namedCurve: "P-256" });
  const client = { redirect_uris: [redirect_uri], token_endpoint_auth_method: "none", id_token_signed_response_alg: alg };
  provider = new Provider(issuer, {
    jwks: { keys: [privateKey.export({ format: "jwk" })] },
    clients: ["hub", "other"].map((client_id) => ({ ...client, client_id })),
    claims: { openid: ["sub", "groups", "email", "email_verified"] },
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, groups: ["ml"], email: `${sub}@example.com`, email_verified: true }) }),
    features: { devInteractions: { enabled: false } },
    pkce: { required: () => false },
  });
}

async function consent(request, response) {
  const { params } = await provider.interactionDetails(request, response);
  const grant = new provider.Grant({ accountId: "ada", clientId: params.client_id });
  grant.addOIDCScope("openid");
  await provider.interactionFinished(request, response, { login: { accountId: "ada" }, consent: { grantId: await grant.save() } });
}

async function login(client_id) {
  let url = new URL(`/auth?${new URLSearchParams({ client_id, redirect_uri, response_type: "code", scope: "openid" })}`, issuer);
  const cookies = [];
  while (url.pathname !== "/done") {
    const answer = await fetch(url, { redirect: "manual", headers: { cookie: cookies.join("; ") } });
    if (answer.status !== 303) throw new Error(await answer.text());
    cookies.push(...answer.headers.getSetCookie().map((cookie) => cookie.split(";")[0]));
    url = new URL(answer.headers.get("location"), issuer);
  }
  const body = new URLSearchParams({ client_id, redirect_uri, grant_type: "authorization_code", code: url.searchParams.get("code") });
  return (await (await fetch(`${issuer}/token`, { method: "POST", body })).json()).id_token;
}

for await (const line of createInterface({ input: process.stdin })) {
  const [order, argument] = line.split(" ");
  isUp = order !== "down";
  if (order === "rotate") rotate(argument);
  console.log(order === "login" ? await login(argument) : issuer);
}
process.exit();
