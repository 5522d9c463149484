package kvd;

import java.io.ByteArrayInputStream;
import java.math.BigInteger;
import java.nio.ByteBuffer;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.Signature;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.security.interfaces.RSAKey;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.OptionalLong;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Parses PEM as kvctl does: it skips text and blocks of other kinds, but no damaged block. */
final class Pem {
    private static final String CERTIFICATE = "(?:X509 )?CERTIFICATE";
    private static final Pattern CERTIFICATE_MARKER =
            Pattern.compile("(?:BEGIN|END)\\h+(?:[A-Z0-9]+\\h+)?CERTIFICATE(?! REQUEST)");
    private static final Pattern STRICT_BLOCK = Pattern.compile(
            "(?:(?!\\A)\\G\\uFEFF|(?<![^\\n]))(-----BEGIN ([A-Z0-9 ]+)-----[ \\t\\r]*\\n"
            + "[^-]*+(?<=\\n)-----END \\2-----[ \\t\\r]*(?:\\n|\\z))");
    private static final int SEQUENCE = 0x30;
    private static final int OCTET_STRING = 0x04;
    private static final byte[] VERSION_0 = {0x02, 1, 0};

    private Pem() { }

    /**
     * Removes the byte order marks of concatenated files where kvctl's OpenSSL does: on the line
     * directly after a complete block.
     */
    static String withoutMarks(String pem) {
        return STRICT_BLOCK.matcher(pem).replaceAll("$1");
    }

    /** The groups are the label, the content and the last line, which a truncated block lacks. */
    private static Matcher blocks(String pem, String label) {
        return Pattern.compile("(?ms)^[ \\t]*-----BEGIN (" + label
                + ")-----(.*?)(?:(-----END \\1-----)|\\z)").matcher(pem);
    }

    private static byte[] content(Matcher block) throws GeneralSecurityException {
        if (block.group(3) == null) {
            throw new GeneralSecurityException("it is truncated");
        }
        return Base64.getDecoder().decode(block.group(2).replaceAll("\\s", ""));
    }

    static X509Certificate[] certificates(String pem) throws GeneralSecurityException {
        var found = new ArrayList<X509Certificate>();
        for (Matcher block = blocks(pem, CERTIFICATE); block.find();) {
            found.add((X509Certificate) CertificateFactory.getInstance("X.509")
                    .generateCertificate(new ByteArrayInputStream(content(block))));
        }
        if (found.isEmpty()) {
            throw new GeneralSecurityException("it has no PEM certificate");
        }
        return found.toArray(X509Certificate[]::new);
    }

    /**
     * Returns the line of the first certificate that {@link #certificates} takes for text. It may
     * follow other text or a byte order mark on its line, have another label, or be in UTF-16.
     */
    static OptionalLong firstSkippedLine(String pem) {
        String rest = blocks(pem, CERTIFICATE)
                .replaceAll(block -> block.group().replaceAll("[^\r\n]", " ")).replace("\0", "");
        Matcher marker = CERTIFICATE_MARKER.matcher(rest);
        return marker.find() ? OptionalLong.of(rest.substring(0, marker.end()).lines().count())
                : OptionalLong.empty();
    }

    /** Accepts PKCS#8, PKCS#1 and SEC1, if the key belongs to the certificate. */
    static PrivateKey privateKey(String pem, X509Certificate certificate)
            throws GeneralSecurityException {
        Matcher block = blocks(pem, "(?:[A-Z-]+ )?PRIVATE KEY");
        if (!block.find()) {
            throw new GeneralSecurityException("it has no PEM private key");
        }
        if (block.group().contains("ENCRYPTED")) {
            throw new GeneralSecurityException("it has a password; use an unencrypted key");
        }
        PublicKey own = certificate.getPublicKey();
        byte[] der = block.group(1).equals("PRIVATE KEY") ? content(block) : element(
                SEQUENCE, VERSION_0, algorithm(own), element(OCTET_STRING, content(block)));
        PrivateKey key = KeyFactory.getInstance(own.getAlgorithm())
                .generatePrivate(new PKCS8EncodedKeySpec(der));
        if (!matches(key, own)) {
            throw new GeneralSecurityException("it is not the key of the certificate");
        }
        return key;
    }

    private static boolean matches(PrivateKey key, PublicKey own) throws GeneralSecurityException {
        if (key instanceof RSAKey rsa) {
            return rsa.getModulus().equals(((RSAKey) own).getModulus());
        }
        String type = own.getAlgorithm();
        Signature proof = Signature.getInstance(type.equals("EC") ? "SHA256withECDSA" : type);
        proof.initSign(key);
        proof.update((byte) 0); // JDK 17 cannot verify an empty message with EdDSA
        byte[] signature = proof.sign();
        proof.initVerify(own);
        proof.update((byte) 0);
        return proof.verify(signature);
    }

    /** The AlgorithmIdentifier, which is all that PKCS#8 adds to the older forms. */
    private static byte[] algorithm(PublicKey key) {
        byte[] der = key.getEncoded();
        int start = 2 + (der[1] < 0 ? der[1] & 0x7f : 0);
        return Arrays.copyOfRange(der, start, start + 2 + der[start + 1]);
    }

    /** Encodes one DER element. */
    private static byte[] element(int tag, byte[]... parts) {
        int size = Arrays.stream(parts).mapToInt(part -> part.length).sum();
        int sizeBytes = size < 0x80 ? 0 : (BigInteger.valueOf(size).bitLength() + 7) / 8;
        var der = ByteBuffer.allocate(2 + sizeBytes + size).put((byte) tag)
                .put((byte) (sizeBytes == 0 ? size : 0x80 | sizeBytes));
        for (int i = sizeBytes - 1; i >= 0; i--) {
            der.put((byte) (size >> 8 * i));
        }
        Arrays.stream(parts).forEach(der::put);
        return der.array();
    }
}
