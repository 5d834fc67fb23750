// The parts of the library that `openid.ts` uses. Only buyers who sign in at an identity provider load them.

export {
    None,
    allowInsecureRequests,
    authorizationCodeGrantRequest,
    calculatePKCECodeChallenge,
    clockTolerance,
    discoveryRequest,
    generateRandomCodeVerifier,
    generateRandomState,
    processAuthorizationCodeResponse,
    processDiscoveryResponse,
    processRefreshTokenResponse,
    refreshTokenGrantRequest,
    revocationRequest,
    validateAuthResponse,
} from "oauth4webapi";
