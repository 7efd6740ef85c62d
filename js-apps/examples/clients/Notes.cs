// Writes a note, with .NET 8 or newer.
using System.Net.Security;
using System.Security.Cryptography.X509Certificates;

string Pem(string name) => File.ReadAllText($"workspace/sandbox_common/{name}.pem");
var user = X509Certificate2.CreateFromPem(Pem("user0_cert"), Pem("user0_privk"));
var handler = new SocketsHttpHandler();
handler.SslOptions.ClientCertificateContext = SslStreamCertificateContext.Create(user, null, offline: true);
handler.SslOptions.CertificateChainPolicy = new() {
  TrustMode = X509ChainTrustMode.CustomRootTrust, RevocationMode = X509RevocationMode.NoCheck,
  CustomTrustStore = { X509Certificate2.CreateFromPem(Pem("service_cert")) },
};
var request = new HttpRequestMessage(HttpMethod.Put, "https://127.0.0.1:8000/app/notes/1") {
  Content = new StringContent("{\"text\":\"pay the rent\"}"),
};
request.Headers.Add("Idempotency-Key", Guid.NewGuid().ToString()); // a retry sends the same
var answer = await new HttpClient(handler).SendAsync(request);
Console.WriteLine($"{(int)answer.StatusCode} {answer.Headers.GetValues("x-ms-ccf-transaction-id").First()}");
