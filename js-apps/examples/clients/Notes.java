// Writes a note. README.md says how to give Java the certificates.
import java.net.URI;
import java.net.http.*;

class Notes {
  public static void main(String[] args) throws Exception {
    var request = HttpRequest.newBuilder(URI.create("https://127.0.0.1:8000/app/notes/1"))
        .header("Idempotency-Key", java.util.UUID.randomUUID().toString()) // a retry sends the same
        .PUT(HttpRequest.BodyPublishers.ofString("{\"text\":\"pay the rent\"}")).build();
    var answer = HttpClient.newHttpClient().send(request, HttpResponse.BodyHandlers.ofString());
    System.out.println(answer.statusCode() + " " + answer.headers().firstValue("x-ms-ccf-transaction-id").get());
  }
}
